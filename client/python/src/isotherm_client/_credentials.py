"""What a client needs for a cluster with certificates."""

import os
import re
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """The certificate of the authority, with a token or with a certificate and its key. The bytes are PEM."""

    ca: bytes = field(repr=False)
    certificate: bytes | None = field(default=None, repr=False)
    key: bytes | None = field(default=None, repr=False)
    token: str | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        if (self.certificate is None) != (self.key is None) or (self.certificate is None) == (self.token is None):
            raise ValueError("give either a token, or a certificate and its key")
        for name, pem in {"ca": self.ca, "certificate": self.certificate, "key": self.key}.items():
            if (name == "ca" or pem is not None) and not (isinstance(pem, bytes) and b"-----BEGIN " in pem):
                raise ValueError(f"{name} must be the bytes of a PEM file, not its path")
        if self.token is not None and not re.fullmatch(r"[!-~]+", self.token):
            raise ValueError("the token is empty, or has spaces or line breaks: give only what `token create` printed")

    @classmethod
    def from_dir(cls, directory: str | os.PathLike[str]) -> "Credentials":
        """Reads what `isotherm cert create-client` or `isotherm token create --out` has written."""
        folder = Path(directory)
        ca = (folder / "ca.crt").read_bytes()
        if (folder / "tls.crt").exists():
            return cls(ca=ca, certificate=(folder / "tls.crt").read_bytes(), key=(folder / "tls.key").read_bytes())
        if (folder / "token").exists():
            return cls(ca=ca, token=(folder / "token").read_text().strip())
        raise FileNotFoundError(f"{folder} has neither tls.crt nor token: see `isotherm token create --out`")
