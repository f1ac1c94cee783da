import { RateLimits } from '../../rateLimiter/rateLimits';
import { reservationRenewer } from '../../rateLimiter/waitForCapacity';
import { OutageGate } from './outageGate';
import { RateLimitGate } from './rateLimitGate';
import { WaitingRoom, type WaitingRoomOptions } from './waitingRoom';

/** Everything that a delivery may have to wait for before its task runs. */
export interface Admission {
  readonly waitingRoom: WaitingRoom;
  readonly outageGate: OutageGate;
  readonly rateLimits: RateLimits;
  /** Undefined when the consumer has no rate limit. */
  readonly rateLimitGate: RateLimitGate | undefined;
  stop(): void;
}

export function createAdmission(options: WaitingRoomOptions): Admission {
  const { settings, redis, queueId, emit, onUnavailable } = options;
  const { rateLimit, retry } = settings;
  const waitingRoom = new WaitingRoom(options);
  const outageGate = new OutageGate({ redis, queueId, retry, emit });
  const rateLimits = new RateLimits(redis);
  const reservations = reservationRenewer(rateLimits, onUnavailable);
  const rateLimitGate =
    rateLimit &&
    new RateLimitGate({
      rateLimit,
      rateLimiter: { rateLimits, reservations },
      queueId,
      waits: (key, why) => emit('waiting_for_rate_limit', { key, rateLimit: rateLimit.name, why }),
    });
  return {
    waitingRoom,
    outageGate,
    rateLimits,
    rateLimitGate,
    stop() {
      waitingRoom.stop();
      outageGate.stop();
      reservations.stop();
    },
  };
}
