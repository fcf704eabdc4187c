"""Active Record, the models of Rails."""

from pathlib import Path

from compare import Alike
from servers import output


def test_models(alike: Alike) -> None:
    script = Path(__file__).with_name("active_record.rb")
    alike(lambda server: output("ruby", "-W0", script, server.url, LC_ALL="C.UTF-8").splitlines())
