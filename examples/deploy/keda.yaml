# Autoscales n8n's queue-mode workers, down to zero, with KEDA 2.12 or newer.
#
# Adjust these values:
#   n8n, n8n-worker        namespace and Deployment of the workers, everywhere below
#   maxReplicaCount        as many workers as your rate limit can serve: docs/guides/scaling.md
#   '10'                   every occurrence: concurrent executions per worker (--concurrency; n8n's default is 10)
#   vhostName, queueName   virtual host and queue of the tasks; replace only "documents" in the expression
#   bull                   n8n's QUEUE_BULL_PREFIX; databaseIndex is QUEUE_BULL_REDIS_DB, enableTLS is QUEUE_BULL_REDIS_TLS
#
# The Secret "n8n-worker-scaling" holds the connection settings:
#   rabbitmq-management-url   http://user:password@rabbitmq:15672
#   redis-address             redis:6379, the Redis of n8n's own queue
#   redis-password
#
# kubectl -n n8n create secret generic n8n-worker-scaling \
#   --from-literal=rabbitmq-management-url=http://user:password@rabbitmq:15672 \
#   --from-literal=redis-address=redis:6379 --from-literal=redis-password=...
#
# Percent-encode any special characters in the URL's password.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: n8n-worker-rabbitmq
  namespace: n8n
spec:
  secretTargetRef:
    - parameter: host
      name: n8n-worker-scaling
      key: rabbitmq-management-url
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: n8n-worker-redis
  namespace: n8n
spec:
  secretTargetRef:
    - parameter: address
      name: n8n-worker-scaling
      key: redis-address
    - parameter: password
      name: n8n-worker-scaling
      key: redis-password
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: n8n-worker
  namespace: n8n
spec:
  scaleTargetRef:
    name: n8n-worker
  minReplicaCount: 0
  maxReplicaCount: 17
  pollingInterval: 15
  # Workers are slow to start, so do not scale to zero during a short lull.
  cooldownPeriod: 300
  advanced:
    scalingModifiers:
      # Triggers pass every runnable task to n8n, up to their Parallel Tasks, so n8n's own job queue measures demand.
      # Tasks held up by a tenant limit or rate limit need no extra workers, so they only keep one worker running.
      formula: 'max(running + waiting, tasks > 0 ? 1.0 : 0.0)'
      target: '10'
      activationTarget: '0'
    horizontalPodAutoscalerConfig:
      behavior:
        scaleDown:
          stabilizationWindowSeconds: 300
  triggers:
    # Counts tasks in the queue, its lane queues, and the shared delay queues of up to 14 minutes (deferred tasks,
    # retries and conversation messages). Uses HTTP, because AMQP does not report unacknowledged messages.
    - type: rabbitmq
      name: tasks
      metadata:
        protocol: http
        vhostName: /
        useRegex: 'true'
        operation: sum
        queueName: ^(documents(\.lane\.\d+)?|swarm\.wait\.(urgent\.)?(0\d|1[0-3]))$
        mode: QueueLength
        value: '10'
        activationValue: '0'
        excludeUnacknowledged: 'false'
      authenticationRef:
        name: n8n-worker-rabbitmq
    # Executions in n8n's own queue. For a Redis Cluster or Sentinel use the types redis-cluster or redis-sentinel.
    - type: redis
      name: waiting
      metadata:
        listName: bull:jobs:wait
        listLength: '10'
        databaseIndex: '0'
        enableTLS: 'false'
        activationListLength: '0'
      authenticationRef:
        name: n8n-worker-redis
    - type: redis
      name: running
      metadata:
        listName: bull:jobs:active
        listLength: '10'
        databaseIndex: '0'
        enableTLS: 'false'
        activationListLength: '0'
      authenticationRef:
        name: n8n-worker-redis
