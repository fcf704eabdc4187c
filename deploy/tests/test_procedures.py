"""Applies the README of the chart to a real API server: `make test SUITE=helm`.

The commands and values come from the README itself. No pod runs, so `kubectl exec` only checks that its target exists.
With ISOTHERM_OLD_CHART=FOLDER, the older releases are installed from that chart.
"""

import base64
import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import unittest
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, TypeVar

from control_plane import ControlPlane, wait_until

DEPLOY = Path(__file__).resolve().parent.parent
CHART = "deploy/helm/isotherm"
UPGRADE = f"helm upgrade db {CHART} --reuse-values"
STAND_INS = """
kubectl() { if [ "$1" != exec ]; then command kubectl "$@"; elif [[ $2 == */* ]]; then kubectl get "$2"; else kubectl get pod "$2"; fi; }
isotherm() {
    if [ "$1 $2 ${4:-}" = "token create --out" ]; then mkdir "$5" && echo secret >"$5/token" && echo ca >"$5/ca.crt"; fi
    if [ "$1 $2 ${5:-}" = "cert create-node --out" ]; then mkdir "$6" && touch "$6"/{ca.crt,tls.crt,tls.key}; fi
}
"""
# This makes Helm 4 compute its patches as Helm 3 does.
AS_HELM_3 = "--server-side=false"


def read_procedures() -> dict[str, list[str]]:
    """The commands under each heading of the README. A block of values becomes a command that applies them."""
    found: dict[str, list[str]] = {}
    heading = ""
    text = (DEPLOY.parent / CHART / "README.md").read_text()
    for title, language, block in re.findall(r"^#+ ([^\n]+)|^```(\w*)\n(.*?)^```", text, re.MULTILINE | re.DOTALL):
        heading = title or heading
        if language == "yaml":
            found.setdefault(heading, []).append(f"{UPGRADE} --install --set certificates=tls --values - <<<{shlex.quote(block)}")
        elif block:
            found.setdefault(heading, []).extend(block.splitlines())
    return found


PROCEDURES = read_procedures()
FOLLOWED: set[str] = set()
NUMBERS = itertools.count(1)
Test = TypeVar("Test", bound="Namespace")
plane: ControlPlane


def setUpModule() -> None:
    global plane
    plane = ControlPlane(unittest.enterModuleContext(ExitStack()))
    default = {"name": "growing", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    growing = {"metadata": default, "provisioner": "example.com/none", "allowVolumeExpansion": True}
    plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses", growing)
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": "PodMonitor", "plural": "podmonitors"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    monitors = {"metadata": {"name": "podmonitors.monitoring.coreos.com"}, "spec": spec}
    plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", monitors)


def follows(*headings: str) -> Callable[[Callable[[Test], None]], Callable[[Test], None]]:
    """Gives a test the commands under these headings. It fails unless it has run all of them."""
    FOLLOWED.update(headings)

    def decorate(test: Callable[[Test], None]) -> Callable[[Test], None]:
        def run(self: Test) -> None:
            self.commands = [command for heading in headings for command in PROCEDURES[heading]]
            test(self)
            self.assertEqual(self.commands, [], "these commands of the README were not run")

        return run

    return decorate


class Namespace(unittest.TestCase):
    """Each test has a namespace of its own, which admits only pods of the policy `restricted`."""

    commands: list[str]

    def setUp(self) -> None:
        self.namespace = f"test-{next(NUMBERS)}"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        wait_until(lambda: self.get("v1/serviceaccounts"), "the controllers")
        self.environment = plane.environment(self.namespace)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "deploy").symlink_to(DEPLOY)

    def get(self, resource: str) -> dict[str, Any]:
        group, _, kind = resource.rpartition("/")
        items = plane.call("GET", f"/{'api' if group == 'v1' else 'apis'}/{group}/namespaces/{self.namespace}/{kind}")["items"]
        return {item["metadata"]["name"]: item for item in items}

    def spec(self, kind: str) -> Any:
        return self.get("apps/v1/statefulsets")[f"db-{kind}"]["spec"]

    def pods(self) -> dict[str, str]:
        """The id of each pod of a StatefulSet, which a restart changes."""
        return {name: pod["metadata"]["uid"] for name, pod in self.get("v1/pods").items() if re.search(r"-(meta|node)-\d$", name)}

    def restarted(self, before: dict[str, str]) -> list[str]:
        now = self.pods()
        return [name for name in before if now.get(name) != before[name]]

    def sizes(self, kind: str) -> list[str]:
        claims = self.get("v1/persistentvolumeclaims")
        return [claim["spec"]["resources"]["requests"]["storage"] for name, claim in claims.items() if f"-{kind}-" in name]

    def has_settled(self) -> bool:
        pods = self.get("v1/pods").values()
        for one in self.get("apps/v1/statefulsets").values():
            spec, status = one["spec"], one["status"]
            # The status does not yet know of a pod that has just been deleted.
            running = [pod for pod in pods if pod["metadata"]["labels"]["app"] == one["metadata"]["name"]]
            counts = {spec["replicas"], status["replicas"], sum(pod["status"]["phase"] == "Running" for pod in running)}
            if spec["updateStrategy"]["type"] == "RollingUpdate":
                counts.add(status.get("updatedReplicas", 0))
            if len(counts) > 1 or status.get("observedGeneration") != one["metadata"]["generation"]:
                return False
        return True

    def attempt(self, command: str) -> subprocess.CompletedProcess[str]:
        # `timeout` also ends what the shell has started.
        shell = ["timeout", "120", "bash", "-euo", "pipefail", "-c", STAND_INS + command]
        return subprocess.run(shell, cwd=self.folder, env=self.environment, input="", capture_output=True, text=True, check=False)

    def succeeds(self, command: str) -> str:
        ended = self.attempt(command)
        self.assertEqual(ended.returncode, 0, f"{command}\n{ended.stderr}")
        wait_until(self.has_settled, f"the pods after: {command}")
        return ended.stdout

    def is_refused(self, command: str, reason: str) -> str:
        """Runs a command of Helm together with changes of other objects, none of which may happen. Returns the error."""

        def state() -> object:
            kinds = ["apps/v1/statefulsets", "v1/services", "v1/configmaps", "policy/v1/poddisruptionbudgets"]
            return [{name: one.get("spec") or one["data"] for name, one in self.get(kind).items()} for kind in kinds], self.pods()

        before = state()
        ended = self.attempt(f"{command} --set image=refused,node.redis=true")
        self.assertTrue(state() == before, f"objects have changed: {command}\n{ended.stderr}")
        self.assertNotEqual(ended.returncode, 0, command)
        self.assertRegex(ended.stderr, reason)
        return ended.stderr

    def follow(self, until: str | None = None) -> None:
        """Runs the next commands of the README, up to and including the one that contains `until`."""
        while self.commands:
            command = self.commands.pop(0)
            self.succeeds(command)
            if until and until in command:
                return
        self.assertIsNone(until, "the README has no such command")

    def install(self, flags: str = "") -> None:
        self.succeeds(f"helm install db {CHART} --set certificates=tls {flags}")

    def install_old(self, flags: str = "") -> None:
        """Installs as charts up to 0.4.0 did: Kubernetes fills in the strategy, and later values are missing."""
        old = Path(shutil.copytree(os.environ.get("ISOTHERM_OLD_CHART", DEPLOY.parent / CHART), self.folder / "old"))
        for file, field in [("templates/_process.tpl", "updateStrategy"), ("values.yaml", "removedMembers")]:
            (old / file).write_text(re.sub(rf"(?m)^  {field}: .*\n", "", (old / file).read_text()))
        self.succeeds(f"helm install db old --set certificates=tls {flags}")
        self.assertIn("rollingUpdate", self.spec("node")["updateStrategy"])


class Readme(Namespace):
    def test_every_procedure_has_a_test(self) -> None:
        self.assertEqual(set(PROCEDURES), FOLLOWED)

    @follows("Isotherm on Kubernetes", "Clients", "Uninstall")
    def test_release_is_installed_and_leaves_its_volumes(self) -> None:
        self.follow(until="status")
        self.assertEqual(list(self.pods()), [f"db-{kind}-{n}" for kind in ["meta", "node"] for n in [1, 2, 3]])
        self.follow(until="redis")
        self.assertLessEqual({6379, 5432}, {port["port"] for port in self.get("v1/services")["db-client"]["spec"]["ports"]})
        volumes = {name: claim["metadata"]["uid"] for name, claim in self.get("v1/persistentvolumeclaims").items()}
        self.follow()
        wait_until(lambda: not self.pods(), "the end of the pods")
        self.is_refused(f"helm install db {CHART} --set certificates=tls,meta.members=1", "from 3 to 1 would lose the quorum")
        self.install()
        self.assertEqual({name: claim["metadata"]["uid"] for name, claim in self.get("v1/persistentvolumeclaims").items()}, volumes)

    @follows("Zones and placement")
    def test_spread_reaches_the_pods(self) -> None:
        self.follow()
        spreads = [pod["spec"]["topologySpreadConstraints"][0]["minDomains"] for pod in self.get("v1/pods").values()]
        self.assertEqual(spreads, [3] * 6)

    @follows("Continuous backup")
    def test_backup_gets_a_pod(self) -> None:
        self.follow()
        wait_until(lambda: any(name.startswith("db-backup-") for name in self.get("v1/pods")), "the pod of the backup")

    @follows("Metrics")
    def test_monitors_get_a_token_without_a_newline(self) -> None:
        self.install()
        self.follow()
        self.assertEqual(list(self.get("monitoring.coreos.com/v1/podmonitors")), ["db-meta", "db-node"])
        self.assertEqual(base64.b64decode(self.get("v1/secrets")["scrape"]["data"]["token"]), b"secret")


class Changes(Namespace):
    """The procedures that depend on how the release was installed."""

    @follows("Restart pods yourself", "Give one pod a flag")
    def test_only_the_deleted_pod_restarts_and_gets_the_flag(self) -> None:
        def flagged() -> list[str]:
            return [name for name, pod in self.get("v1/pods").items() if "--clear-damage" in pod["spec"]["containers"][0]["args"]]

        self.install()
        before = self.pods()
        self.follow(until="RollingUpdate")
        self.assertEqual(self.spec("node")["updateStrategy"]["type"], "RollingUpdate")
        self.follow(until="kubectl wait")
        self.assertEqual(flagged(), ["db-node-3"])
        self.follow()
        self.assertEqual((flagged(), self.restarted(before)), ([], ["db-node-3"]))

    @follows("Change the number of nodes")
    def test_nodes_are_dropped_only_if_the_cluster_agrees(self) -> None:
        self.install()
        before = self.pods()
        self.follow(until="node.count=4")
        self.is_refused(f"{UPGRADE} --set node.count=3", "db-can-remove")
        plane.jobs_succeed.add(self.namespace)
        self.follow()
        self.assertEqual((self.pods(), len(self.sizes("node"))), (before, 3))

    @follows("Change the number of members")
    def test_members_are_added_without_a_restart_and_dropped_once_removed(self) -> None:
        self.install("--set meta.members=1")
        before = self.pods()
        self.follow(until="meta add 3")
        self.assertEqual((self.restarted(before), len(self.pods())), ([], 6))
        self.follow()
        self.assertEqual((self.pods(), len(self.sizes("meta"))), (before, 1))
        self.is_refused(f"{UPGRADE} --set meta.members=3", "cannot be used again")

    @follows("Enlarge volumes")
    def test_volumes_grow_without_a_restart(self) -> None:
        self.install()
        before = self.pods()
        self.commands += [command.replace("node", "meta") for command in self.commands]
        self.follow()
        self.succeeds(f"{UPGRADE} --set node.count=4")
        self.assertEqual((self.restarted(before), self.sizes("node"), self.sizes("meta")), ([], ["200Gi"] * 4, ["200Gi"] * 3))


class ChangesOfAnOlderRelease(Changes):
    def install(self, flags: str = "") -> None:
        self.install_old(flags)
        self.succeeds(UPGRADE)


class OlderRelease(Namespace):
    @follows("Switch an older release to OnDelete")
    def test_goes_straight_to_on_delete_after_the_patch(self) -> None:
        self.install_old()
        before = self.pods()
        self.is_refused(f"{UPGRADE} --set updateStrategy.type=OnDelete", "kubectl patch")
        self.follow()
        self.succeeds(f"{UPGRADE} --set updateStrategy.type=OnDelete,image=newer")
        self.assertEqual(self.restarted(before), [])
        self.succeeds(f"{UPGRADE} --set updateStrategy.type=RollingUpdate")
        self.assertEqual(self.restarted(before), list(before))

    def test_goes_straight_to_on_delete_with_helm_3(self) -> None:
        self.install_old(AS_HELM_3 if "--server-side" in self.succeeds("helm install --help") else "")
        before = self.pods()
        self.succeeds(f"{UPGRADE} --set updateStrategy.type=OnDelete,image=newer")
        self.assertEqual(self.restarted(before), [])

    def test_error_has_a_command_that_helps(self) -> None:
        self.install_old()
        error = self.is_refused(f"{UPGRADE} --set updateStrategy.type=OnDelete", "kubectl patch")
        self.succeeds(re.findall("kubectl patch.*", error)[-1])
        self.succeeds(f"{UPGRADE} --set updateStrategy.type=OnDelete")

    def test_keeps_a_strategy_that_was_set_with_kubectl(self) -> None:
        self.install_old()
        before = self.pods()
        self.succeeds("""kubectl patch sts db-meta db-node -p '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'""")
        self.succeeds(f"{UPGRADE} --set image=newer")
        self.assertEqual(self.restarted(before), [])


class Refusals(Namespace):
    def test_members_are_not_dropped_before_they_are_removed(self) -> None:
        self.install("--set meta.members=5")
        self.is_refused(f"{UPGRADE} --set meta.members=1", r"from 5 to 1 would lose the quorum.*removedMembers=\{2,3,4,5\}")
        self.is_refused(f"{UPGRADE} --set 'meta.members=3,meta.removedMembers={{5}}'", "from 5 to 3")
        self.is_refused(f"{UPGRADE} --set meta.members=3,meta.removedMembers=true", "give a list of ids")
        # Without --reuse-values, the number falls back to its default.
        self.is_refused(f"helm upgrade db {CHART} --set certificates=tls", "from 5 to 3")
        self.succeeds("kubectl scale statefulset db-meta --replicas 0")
        self.is_refused(f"{UPGRADE} --set meta.members=3", "from 5 to 3")

    def test_pods_without_their_stateful_set_are_not_dropped(self) -> None:
        self.install("--set node.count=4")
        self.succeeds("kubectl delete statefulset db-meta db-node --cascade=orphan")
        self.is_refused(f"{UPGRADE} --set meta.members=1", "from 3 to 1")
        self.is_refused(f"{UPGRADE} --set node.count=3", "db-can-remove")

    def test_what_kubernetes_would_refuse_changes_nothing(self) -> None:
        self.install()
        for change, reason in [
            ("node.storage=200Gi", "Enlarge volumes"),
            ("meta.storage=8Gi", "Enlarge volumes"),
            ("node.storage=100G", "cannot shrink: keep 100Gi"),
            ("node.storage=100GB", "give a size"),
            ("storageClass=other", "storageClass cannot change"),
            ("updateStrategy.type=ondelete", "RollingUpdate or OnDelete"),
        ]:
            self.is_refused(f"{UPGRADE} --set {change}", reason)

    def test_same_size_in_another_spelling_is_no_change(self) -> None:
        self.install("--set node.storage=1024Gi,meta.storage=1.1Gi,storageClass=growing")
        self.succeeds(UPGRADE)
        self.succeeds(f"{UPGRADE} --set-json node.storage={2**40}")

    def test_name_that_is_too_long_for_pods_is_refused(self) -> None:
        for length in [49, 48]:
            self.is_refused(f"helm install {'n' * length} {CHART} --set insecure=true", f"has {length} characters.*at most 47")
        self.succeeds(f"helm install {'n' * 47} {CHART} --set insecure=true")
        self.assertEqual(len(self.pods()), 6)


if __name__ == "__main__":
    # The servers are then stopped as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        unittest.main()
    finally:
        unittest.case.doModuleCleanups()
