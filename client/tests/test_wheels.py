"""The wheels of a release in a new virtual environment outside of the checkout, and the fixture for pytest."""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
import pytest_isotherm
from isotherm_client import Client, Credentials
from pytest_isotherm import start_cluster

from harness.process import ROOT, wait_until
from harness.temporary import free_ports
from installed import EXAMPLE, EXCERPT, output, python

PAGES = ROOT / "docs/book/programming"
# Neither the checkout nor a program on the PATH helps, and the variables would break a cluster that obeyed them.
BARE = {"PATH": os.defpath, "ISOTHERM_META": "no address", "ISOTHERM_META_NODES": "2"}


@pytest.fixture(scope="module")
def venv(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of its programs. It is not activated, and borrows only pytest and the libraries that the client needs."""
    wheels, root = tmp_path_factory.mktemp("wheels"), tmp_path_factory.mktemp("venv")
    # Compressing the binary again would double the time.
    given = {"BIN": os.environ["ISOTHERM_BIN"], "OUT": str(wheels), "AUDITWHEEL_ZIP_COMPRESSION_LEVEL": "0"}
    subprocess.run([ROOT / "scripts/wheels.sh"], env=os.environ | given, check=True, timeout=600)
    binary, client = sorted(wheels.iterdir())
    version = client.name.split("-")[1]
    assert re.fullmatch(rf"isotherm-{version}-py3-none-manylinux_2_\d+_{os.uname().machine}\.whl", binary.name)
    output(sys.executable, "-m", "venv", "--without-pip", root)
    [site] = root.glob("lib/*/site-packages")
    (site / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    pip = [sys.executable, "-m", "pip", "--python", str(root / "bin/python")]
    output(*pip, "install", "--no-index", binary, client, env=BARE)
    return root / "bin"


@pytest.fixture
def on_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "isotherm").symlink_to(os.environ["ISOTHERM_BIN"])
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)


def save_from_page(folder: Path, *names: str) -> None:
    blocks = re.findall(r"^```python\n(.*?)^```$", (PAGES / "testing.md").read_text(), re.MULTILINE | re.DOTALL)
    files = {EXCERPT.findall(block)[0]: block for block in blocks}
    for name in names:
        (folder / name).write_text(files[name])


def processes(folder: Path) -> list[str]:
    """The command lines that name this folder."""
    lines = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        # The process can end meanwhile.
        with suppress(OSError):
            lines.append(Path("/proc", pid, "cmdline").read_text(errors="replace"))
    return [line for line in lines if str(folder) in line]


def test_wheel_has_the_licences(venv: Path) -> None:
    [licences] = venv.parent.glob("lib/*/site-packages/isotherm-*.dist-info/licenses")
    for name in ("LICENSE", "NOTICE"):
        assert (licences / name).read_bytes() == (ROOT / name).read_bytes()


def test_wheels_alone_run_the_first_invoice(venv: Path, tmp_path: Path) -> None:
    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    program = """
import subprocess, sys
from pytest_isotherm import start_cluster

with start_cluster() as cluster:
    subprocess.run([sys.executable, "first_invoice.py", *cluster.addresses], check=True)
"""
    shown = re.findall(r"first_invoice\.py.*?```text\n(.*?)```", (PAGES / "recipes.md").read_text(), re.DOTALL)[0]
    assert output(venv / "python", "-c", program, cwd=tmp_path, env=BARE) == shown


@pytest.mark.parametrize(("files", "flags"), [([], ["--numprocesses=2"]), (["conftest.py"], [])], ids=["own", "shared"])
def test_tests_of_the_page_pass(venv: Path, tmp_path: Path, files: list[str], flags: list[str]) -> None:
    """In a shared cluster, the second test fails if the rows of the first are left."""
    save_from_page(tmp_path, "test_quota.py", *files)
    (temporary := tmp_path / "tmp").mkdir()
    env = BARE | {"TMPDIR": str(temporary)}
    assert "2 passed" in output(venv / "python", "-m", "pytest", *flags, cwd=tmp_path, env=env)
    assert not list(temporary.glob("isotherm.*"))


@pytest.fixture
def waiting_pytest(venv: Path, tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A run whose test waits until its input ends. Its cluster is in `tmp_path`."""
    test = "def test_waits(isotherm):\n    (isotherm.dir / 'testing').touch()\n    input()\n"
    (tmp_path / "test_waits.py").write_text(test)
    argv = [str(venv / "python"), "-m", "pytest", "--capture=no"]
    env = BARE | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen(argv, cwd=tmp_path, env=env, stdin=subprocess.PIPE, start_new_session=True) as run:
        yield run


@pytest.mark.parametrize(
    ("moment", "kills_group"), [("cluster.lock", False), ("testing", True)], ids=["while starting", "with its group"]
)
def test_cluster_ends_when_pytest_is_killed(
    waiting_pytest: subprocess.Popen[bytes], tmp_path: Path, moment: str, kills_group: bool
) -> None:
    wait_until(f"{moment} exists", lambda: any(tmp_path.glob(f"isotherm.*/{moment}")), 120)
    [folder] = tmp_path.glob("isotherm.*")
    assert processes(folder)
    (os.killpg if kills_group else os.kill)(waiting_pytest.pid, signal.SIGKILL)
    wait_until("the processes and their files are gone", lambda: not processes(folder) and not folder.exists(), 120)


@pytest.mark.usefixtures("on_path")
def test_clusters_that_start_at_once_take_different_free_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        # Both choose among three blocks, of which another program uses an HTTP port of one.
        first = stack.enter_context(free_ports(4))
        bases = [first, first + 42, first + 84]
        monkeypatch.setattr(pytest_isotherm, "_BASE_PORTS", bases)
        stack.enter_context(socket.create_server(("127.0.0.1", bases[0] + 1010)))
        plain, secure = pool.map(stack.enter_context, [start_cluster(nodes=3), start_cluster(secure=True)])
        assert {plain.addresses[0], secure.addresses[0]} == {f"127.0.0.1:{base + 10}" for base in bases[1:]}
        assert len(plain.addresses) == len(plain.redis) == len(plain.postgres) == 3
        with pytest.raises(OSError, match="is free"), start_cluster():
            pass
        secure.run("put", "greeting", "hello")
        assert secure.certs
        with Client(secure.addresses, credentials=Credentials.from_dir(secure.certs)) as db:
            assert db.get("greeting") == b"hello"
        with pytest.raises(subprocess.CalledProcessError, match="greeting"):
            plain.run("get", "greeting")
    assert processes(plain.dir) == processes(secure.dir) == []


def test_fixture_says_what_to_install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="pip install release/"), start_cluster():
        pass


def test_plugin_and_client_do_not_import_each_other(venv: Path) -> None:
    for module, absent in [("isotherm_client", "pytest"), ("pytest_isotherm", "grpc")]:
        imported = output(venv / "python", "-c", f"import sys, {module}; print(*sys.modules)", env=BARE).split()
        assert module in imported and absent not in imported


def test_installation_from_git_has_the_plugin() -> None:
    interpreter, env = python("oldest")
    program = """
from importlib import metadata, util
print(util.find_spec(metadata.entry_points(group="pytest11")["isotherm"].module).name)
"""
    assert output(interpreter, "-c", program, env=env) == "pytest_isotherm\n"
