"""Keeps the history that a slow consumer of a scan or a snapshot still needs."""

import time
from contextlib import suppress
from typing import Self

from ._attempts import Session
from ._errors import IsothermError, UnavailableError
from ._failure import Failure
from ._stubs import kv_pb2 as pb
from ._transport import Background

# Half of the shortest retention. A read that ends sooner needs no hold.
UNPROTECTED_MAX_S = 0.5
# A consumer that has stopped must not fill the disks. The Rust client has the same limit.
IDLE_MAX_S = 600
RENEWAL_TIMEOUT_S = 20
RELEASE_TIMEOUT_S = 1


class Hold:
    """It is renewed in the background, because a program can spend more than its lifetime on one page.

    Its failures are not reported: if history is missing, the node refuses the read that needs it.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._renewal: Background | None = None
        self._until = 0.0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    @property
    def is_active(self) -> bool:
        return self._renewal is not None and time.monotonic() < self._until

    def keep(self, at: int) -> None:
        """Protects the timestamp of the read for another `IDLE_MAX_S`."""
        if not self.is_active:
            self.release()
        self._until = time.monotonic() + IDLE_MAX_S
        self._renewal = self._renewal or self._session.transport.spawn(lambda renewal: self._renew(renewal, at))

    def release(self) -> None:
        if self._renewal is not None:
            self._renewal.stop()
            self._renewal = None

    async def _renew(self, renewal: Background, at: int) -> None:
        request, pause = pb.HoldRequest(at=at), UNPROTECTED_MAX_S
        with suppress(IsothermError, Failure):
            while await renewal.pause(pause) and self.is_active:
                try:
                    held = await self._session.attempts(RENEWAL_TIMEOUT_S).read("Hold", request, pb.HoldResponse)
                    request.hold_id, pause = held.hold_id, held.lifetime_ms / 1000 / 3
                except UnavailableError:
                    pause = UNPROTECTED_MAX_S
            if request.hold_id:
                release = pb.ReleaseRequest(hold_id=request.hold_id)
                await self._session.attempts(RELEASE_TIMEOUT_S).send("Release", release, pb.ReleaseResponse)
