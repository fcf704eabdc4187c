"""Tests of the chart, the Compose file and the dashboard. They need helm and promtool, and no cluster."""

import json
import subprocess
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest.mock import patch

DEPLOY = Path(__file__).resolve().parent.parent
CHART = DEPLOY / "helm/isotherm"
OPTIONS = ["--kube-version", "1.31.0", "--namespace", "shop", "--values", "-"]
MONITORED = {"certificates": "tls", "podMonitor": {"enabled": True, "tokenSecret": "scrape"}}


def run(*command, stdin=""):
    ended = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
    if ended.returncode:
        raise RuntimeError(ended.stdout + ended.stderr)
    return ended.stdout


def parse(text):
    """The documents of a YAML file. Python has no parser for them, and helm has that of Kubernetes."""
    with tempfile.TemporaryDirectory() as chart:
        Path(chart, "Chart.yaml").write_text("{ apiVersion: v2, name: parse, version: 0.0.0 }")
        Path(chart, "templates").mkdir()
        Path(chart, "templates/all.yaml").write_text("{{ range .Values.all }}\n---\n{{ fromYaml . | toJson }}{{ end }}")
        output = run("helm", "template", chart, *OPTIONS, stdin=json.dumps({"all": text.split("\n---\n")}))
    return [json.loads(line) for line in output.splitlines() if line.startswith('{"')]


class Release:
    def __init__(self, *flags: str, **values: object) -> None:
        text = run("helm", "template", "db", CHART, *OPTIONS, *flags, stdin=json.dumps({"insecure": True, **values}))
        self.objects = {(found["kind"], found["metadata"]["name"]): found for found in parse(text)}
        self.specs = {name: found["spec"] for name, found in self.objects.items() if "spec" in found}

    def pod(self, kind):
        return self.specs["StatefulSet", f"db-{kind}"]["template"]

    def container(self, kind):
        return self.pod(kind)["spec"]["containers"][0]


class FiveNodes(BaseHTTPRequestHandler):
    """As much of the API of Kubernetes as helm needs to find a release with five nodes."""

    def do_GET(self) -> None:
        kinds = {
            "v1": ["Service", "ConfigMap", "Pod", "PersistentVolumeClaim"],
            "apps/v1": ["StatefulSet", "Deployment"],
            "policy/v1": ["PodDisruptionBudget"],
        }
        groups = [{"name": g, "versions": [{"groupVersion": f"{g}/v1", "version": "v1"}]} for g in ["apps", "policy"]]
        nodes = {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": 5}}
        pages: dict[str, object] = {
            "/version": {"major": "1", "minor": "31", "gitVersion": "v1.31.0"},
            "/api": {"versions": ["v1"]},
            "/apis": {"groups": groups},
            "/apis/apps/v1/namespaces/shop/statefulsets/db-node": nodes,
        }
        for group, names in kinds.items():
            resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in names]
            pages["/api/v1" if group == "v1" else f"/apis/{group}"] = {"groupVersion": group, "resources": resources}
        found = pages.get(self.path.partition("?")[0])
        self.send_response(200 if found else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(found).encode())

    def log_message(self, *_: object) -> None:
        pass


def upgrade_of_five_nodes(**values: object) -> Release:
    with ThreadingHTTPServer(("127.0.0.1", 0), FiveNodes) as server, tempfile.TemporaryDirectory() as cache:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            api = f"--kube-apiserver=http://127.0.0.1:{server.server_port}"
            with patch.dict("os.environ", KUBECONFIG="/dev/null", KUBECACHEDIR=cache):
                return Release("--dry-run=server", "--is-upgrade", "--disable-openapi-validation", api, **values)
        finally:
            server.shutdown()


class Chart(unittest.TestCase):
    def test_passes_helm_lint(self):
        for values in [{"insecure": True}, {**MONITORED, "backup": {"place": "s3://b/db"}}]:
            self.assertIn("0 chart(s) failed", run("helm", "lint", "--strict", CHART, *OPTIONS, stdin=json.dumps(values)))

    def test_processes_are_open_only_on_request(self) -> None:
        for insecure in [None, False, "false"]:
            with self.assertRaisesRegex(RuntimeError, "insecure=true"):
                Release(insecure=insecure)
        with self.assertRaisesRegex(RuntimeError, "insecure=true"):
            run("helm", "template", "db", CHART, *OPTIONS)
        for kind in ["meta", "node"]:
            self.assertEqual(Release(insecure=True).container(kind)["args"], [kind, "--insecure"])
            for insecure in [False, True]:
                self.assertEqual(Release(certificates="tls", insecure=insecure).container(kind)["args"], [kind])

    def test_pod_waits_for_a_quorum_and_then_still_has_time_to_stop(self):
        for release, seconds in [(Release(), 900), (Release(stopWaitSeconds=86400, certificates="tls"), 86400)]:
            for kind, port in [("meta", 8400), ("node", 8410)]:
                command = release.container(kind)["lifecycle"]["preStop"]["exec"]["command"]
                expected = f"/usr/bin/isotherm healthcheck 127.0.0.1:{port} --can-stop --wait --timeout {seconds}s"
                self.assertEqual(command, expected.split())
                self.assertEqual(release.pod(kind)["spec"]["terminationGracePeriodSeconds"], seconds + 300)

    def test_pod_waits_only_where_that_can_help(self):
        for values, waiting in [
            ({"meta": {"members": 1}}, ["node"]),
            ({"node": {"count": 2}}, ["meta"]),
            ({"node": {"replicas": 1}}, ["meta"]),
            ({"stopWaitSeconds": 0}, []),
        ]:
            release = Release(**values)
            self.assertEqual([kind for kind in ["meta", "node"] if "lifecycle" in release.container(kind)], waiting)

    def test_wrong_wait_is_refused(self):
        for wrong in ["15m", "090", -1, 0.5, 86401]:
            with self.assertRaisesRegex(RuntimeError, "from 0 to 86400"):
                Release(stopWaitSeconds=wrong)

    def test_values_of_the_first_chart_give_the_defaults(self):
        # helm removes a value that is set to null.
        added = dict.fromkeys(["stopWaitSeconds", "updateStrategy", "podLabels", "podMonitor", "imagePullSecrets", "backup"])
        extras = dict.fromkeys(["extraArgs", "extraEnv", "envFrom", "extraVolumes", "extraVolumeMounts"])
        extras.update(serviceAccountName=None, podAnnotations=None, redis=None, topologySpreadConstraints=None)
        extras.update(nodeSelector=None, tolerations=None, affinity=None, priorityClassName=None, postgres=None)
        extras.update(removedMembers=None)
        self.assertEqual(Release(**added, meta=extras, node=extras).specs, Release().specs)

    def test_only_an_upgrade_that_drops_pods_asks_the_cluster(self) -> None:
        for count in [5, 6]:
            self.assertNotIn(("Job", "db-can-remove"), upgrade_of_five_nodes(node={"count": count}).objects)
        node = {"count": 3, "stayingAddresses": ["outside:7410"]}
        release = upgrade_of_five_nodes(node=node, certificates="tls", meta={"extraArgs": ["--replicas=5"]})
        job = release.objects["Job", "db-can-remove"]
        self.assertEqual(job["metadata"]["annotations"]["helm.sh/hook"], "pre-upgrade")
        [container] = job["spec"]["template"]["spec"]["containers"]
        [address] = [one["value"] for one in release.container("node")["env"] if one["name"] == "ISOTHERM_ADVERTISE"]
        dropped = [address.replace("$(POD_NAME)", f"db-node-{n}") for n in [4, 5]]
        staying = ",".join(["--staying=outside:7410", *(address.replace("$(POD_NAME)", f"db-node-{n}") for n in [1, 2, 3])])
        self.assertEqual(container["args"], ["node", "can-remove", "--output=table", "--timeout=30s", *dropped, staying])
        self.assertIn({"name": "ISOTHERM_CERTS", "value": "/certs"}, container["env"])
        self.assertEqual([mount["mountPath"] for mount in container["volumeMounts"]], ["/certs"])

    def test_more_nodes_restart_no_pod(self) -> None:
        three, six = Release(), Release(node={"count": 6})
        for kind in ["meta", "node"]:
            self.assertEqual(three.pod(kind), six.pod(kind))
        [source] = six.container("meta")["envFrom"]
        variables = six.objects["ConfigMap", source["configMapRef"]["name"]]["data"]
        self.assertEqual(variables, {"ISOTHERM_BOOTSTRAP_NODES": "6"})

    def test_every_pod_can_be_placed_and_pull_its_image(self) -> None:
        place = {"nodeSelector": {"pool": "db"}, "tolerations": [{"key": "db"}], "priorityClassName": "high"}
        own, secrets = {**place, "affinity": {"nodeAffinity": {}}}, {"imagePullSecrets": [{"name": "registry"}]}
        release = upgrade_of_five_nodes(meta=own, node=own, backup={**own, "place": "s3://b/db"}, **secrets)
        pods = [(kind, spec["template"]["spec"]) for (kind, _), spec in release.specs.items() if "template" in spec]
        self.assertEqual(len(pods), 4)
        for kind, pod in pods:
            found = {field: pod[field] for field in own | secrets if field in pod}
            self.assertEqual(found, (place if kind == "Job" else own) | secrets)

    def test_spread_can_be_demanded_or_dropped(self) -> None:
        field, strict = "topologySpreadConstraints", {"topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
        whole = {**strict, "maxSkew": 2, "labelSelector": {"matchLabels": {"cluster": "a"}}}
        release = Release(meta={field: [strict, whole]}, node={field: []})
        completed = {**strict, "maxSkew": 1, "labelSelector": {"matchLabels": {"app": "db-meta"}}}
        self.assertEqual(release.pod("meta")["spec"][field], [completed, whole])
        self.assertFalse(release.pod("node")["spec"][field])

    def test_nodes_and_members_know_their_zone(self) -> None:
        release = Release(node={"extraEnv": [{"name": "ISOTHERM_LABEL", "value": "zone=$(ZONE),disk=ssd"}]})
        for kind, expected in [("meta", "zone=$(ZONE)"), ("node", "zone=$(ZONE),disk=ssd")]:
            zone, labels = (one for one in release.container(kind)["env"] if one["name"] in ["ZONE", "ISOTHERM_LABEL"])
            self.assertIn("['topology.kubernetes.io/zone']", zone["valueFrom"]["fieldRef"]["fieldPath"])
            self.assertEqual(labels["value"], expected)

    def test_default_zone_overrides_no_labels_of_the_user(self) -> None:
        sources: list[dict[str, object]] = [
            {"envFrom": [{"configMapRef": {"name": "labels"}}]},
            {"extraArgs": ["--config=/etc/node.toml"]},
            {"extraEnv": [{"name": "ISOTHERM_CONFIG", "value": "/etc/node.toml"}]},
        ]
        for source in sources:
            for node, count in [(source, 0), ({**source, "zoneLabel": "zone"}, 2)]:
                names = {one["name"] for one in Release(node=node).container("node")["env"]}
                self.assertEqual(len(names & {"ZONE", "ISOTHERM_LABEL"}), count, node)

    def test_backup_follows_into_a_place_that_outlasts_its_pod(self) -> None:
        backup = {"extraVolumeMounts": [{"name": "kept", "mountPath": "/backups"}], "extraArgs": ["--gentle"]}
        release = Release(backup={**backup, "place": "/backups/db"})
        [container] = release.specs["Deployment", "db-backup"]["template"]["spec"]["containers"]
        self.assertEqual(container["args"], ["backup", "follow", "/backups/db", "--gentle"])
        self.assertIn(container["env"][0], release.container("node")["env"])
        with self.assertRaisesRegex(RuntimeError, "would not outlast the pod"):
            Release(backup={**backup, "place": "/backups-2"})

    def test_restarts_can_be_left_to_the_operator(self):
        for given, expected in [
            ({"type": "OnDelete"}, {"type": "OnDelete", "rollingUpdate": None}),
            ({"type": "OnDelete", "rollingUpdate": {"partition": 2}}, {"type": "OnDelete", "rollingUpdate": None}),
            ({"rollingUpdate": {"partition": 2}}, {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}),
        ]:
            self.assertEqual(Release(updateStrategy=given).specs["StatefulSet", "db-node"]["updateStrategy"], expected)

    def test_probes_use_the_protocol_of_their_port(self):
        for release, scheme in [(Release(), "HTTP"), (Release(certificates="tls"), "HTTPS")]:
            for probe in ["startupProbe", "livenessProbe"]:
                request = release.container("node")[probe]["httpGet"]
                self.assertEqual(request, {"path": "/health", "port": "http", "scheme": scheme})

    def test_plain_scrape_is_announced_only_without_certificates(self):
        self.assertEqual(Release().pod("meta")["metadata"]["annotations"]["prometheus.io/port"], "8400")
        self.assertEqual(Release(certificates="tls").pod("meta")["metadata"]["annotations"], {})

    def test_scrape_with_certificates_has_a_token_and_a_name_of_the_certificate(self):
        [endpoint] = Release(**MONITORED).specs["PodMonitor", "db-meta"]["podMetricsEndpoints"]
        self.assertEqual(endpoint["scheme"], "https")
        self.assertEqual(endpoint["authorization"]["credentials"], {"name": "scrape", "key": "token"})
        self.assertEqual(endpoint["tlsConfig"]["serverName"], "db-meta-1.db-meta.shop.svc")
        with self.assertRaisesRegex(RuntimeError, "podMonitor.tokenSecret"):
            Release(certificates="tls", podMonitor={"enabled": True})

    def test_extra_settings_reach_only_their_kind_of_pod(self):
        node = {
            "extraArgs": ["--label=a=b,c=d", "--block-cache-bytes", 1073741824],
            "extraEnv": [{"name": "AWS_REGION", "value": "north"}],
            "envFrom": [{"secretRef": {"name": "bucket"}}],
            "extraVolumes": [{"name": "backups", "emptyDir": {}}],
            "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}],
            "serviceAccountName": "backups",
            "podAnnotations": {"team": "storage"},
        }
        for certificates in ["", "tls"]:
            release = Release(node=node, certificates=certificates)
            pod, container = release.pod("node")["spec"], release.container("node")
            self.assertEqual(container["args"][-3:], [str(argument) for argument in node["extraArgs"]])
            self.assertEqual(container["env"][-1:], node["extraEnv"])
            self.assertEqual(container["envFrom"], node["envFrom"])
            self.assertEqual(container["volumeMounts"][-1:], node["extraVolumeMounts"])
            self.assertEqual(pod["volumes"][-1:], node["extraVolumes"])
            self.assertEqual(pod["serviceAccountName"], "backups")
            self.assertEqual(release.pod("node")["metadata"]["annotations"]["team"], "storage")
            self.assertEqual(release.pod("meta"), Release(certificates=certificates).pod("meta"))

    def test_labels_cannot_detach_a_pod_from_its_services(self):
        pod = Release(podLabels={"app": "other", "cluster": "a"}).pod("node")
        self.assertEqual(pod["metadata"]["labels"], {"app": "db-node", "cluster": "a"})

    def test_clients_have_a_service_of_ready_nodes(self):
        release = Release()
        service = release.specs["Service", "db-client"]
        self.assertNotIn("publishNotReadyAddresses", service)
        self.assertEqual(service["selector"], release.pod("node")["metadata"]["labels"])

    def test_client_ports_are_open_only_on_nodes_and_on_request(self) -> None:
        usual = Release()
        for name, port in [("redis", 6379), ("postgres", 5432)]:
            release = Release(node={name: True})
            node = release.container("node")
            self.assertNotIn(str(port), str(usual.specs))
            self.assertEqual(release.pod("meta"), usual.pod("meta"))
            self.assertIn({"name": f"ISOTHERM_{name.upper()}_LISTEN", "value": f"0.0.0.0:{port}"}, node["env"])
            self.assertIn({"name": name, "containerPort": port}, node["ports"])
            for service in ["db-client", "db-node"]:
                self.assertIn({"name": name, "port": port}, release.specs["Service", service]["ports"])

    def test_node_sizes_itself_by_its_request(self) -> None:
        def variables(kind: str, **node: object) -> list[object]:
            found = Release(node=node).container(kind)["env"]
            return [variable for variable in found if variable["name"] == "ISOTHERM_MEMORY_BYTES"]

        source = {"resourceFieldRef": {"resource": "requests.memory", "divisor": "1"}}
        self.assertEqual(variables("node"), [{"name": "ISOTHERM_MEMORY_BYTES", "valueFrom": source}])
        own = [{"name": "ISOTHERM_MEMORY_BYTES", "value": "1073741824"}]
        self.assertEqual(variables("node", extraEnv=own), own)
        self.assertEqual(variables("node", resources=None), [])
        self.assertEqual(variables("meta"), [])

    def test_pods_use_the_seccomp_profile_of_their_runtime(self) -> None:
        for kind in ["meta", "node"]:
            context = Release().pod(kind)["spec"]["securityContext"]
            self.assertEqual(context.get("seccompProfile"), {"type": "RuntimeDefault"})


class Compose(unittest.TestCase):
    def setUp(self):
        self.services = parse((DEPLOY / "compose.yaml").read_text())[0]["services"]

    def test_one_service_builds_the_image_of_all(self):
        [builder] = [service for service in self.services.values() if "build" in service]
        self.assertTrue((DEPLOY / builder["build"]["context"] / builder["build"]["dockerfile"]).is_file())
        for service in self.services.values():
            self.assertEqual((service["image"], service["pull_policy"]), (builder["image"], "never"))

    def test_command_finds_the_meta_service_as_nodes_do(self):
        members = self.services["cli"]["environment"]["ISOTHERM_META"]
        self.assertIn(f"--meta {members} ", self.services["node-1"]["command"])

    def test_client_ports_are_published_only_on_loopback(self) -> None:
        for node in ["node-1", "node-2", "node-3"]:
            self.assertIn("--redis-listen 0.0.0.0:6379 --postgres-listen 0.0.0.0:5432 ", self.services[node]["command"])
        published = [port for service in self.services.values() for port in service.get("ports", [])]
        self.assertEqual([port for port in published if port.endswith(":6379")], [f"127.0.0.1:742{n}:6379" for n in range(3)])
        self.assertEqual([port for port in published if port.endswith(":5432")], [f"127.0.0.1:743{n}:5432" for n in range(3)])

    def test_host_keeps_the_cluster_when_a_node_stops_or_docker_restarts(self) -> None:
        for n in range(3):
            node = self.services[f"node-{n + 1}"]
            self.assertIn(f"127.0.0.1:741{n}:7410", node["ports"])
            self.assertEqual(node["restart"], "unless-stopped")

    def test_no_node_assumes_the_whole_machine(self) -> None:
        for node in ["node-1", "node-2", "node-3"]:
            self.assertIn("ISOTHERM_MEMORY_BYTES", self.services[node].get("environment", {}))


class Dashboard(unittest.TestCase):
    def expressions(self, cluster):
        for panel in json.loads((DEPLOY / "grafana/isotherm.json").read_text())["panels"]:
            for target in panel.get("targets", []):
                text = target["expr"].replace("$__rate_interval", "5m")
                yield text.replace("$cluster", cluster).replace("$namespace", ".*")

    def expect(self, expressions, samples):
        ours, other = '{cluster="a",job="db",instance="n1"}', '{cluster="a",job="web",instance="w1"}'
        series = [name + ours for name in ["isotherm_build_info", "isotherm_meta_unavailable_ranges"]]
        for name in ["process_cpu_seconds_total", "process_resident_memory_bytes"]:
            series += [name + ours, name + other]
        self.assertTrue(expressions)
        test = {
            "interval": "1m",
            "input_series": [{"series": name, "values": "1x10"} for name in series],
            "promql_expr_test": [{"expr": text, "eval_time": "9m", "exp_samples": samples} for text in expressions],
        }
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "test.yaml")
            file.write_text(json.dumps({"tests": [test]}))
            self.assertIn("SUCCESS", run("promtool", "test", "rules", file))

    def test_panels_show_no_other_program(self):
        counts = [f"count by (instance) ({text})" for text in self.expressions(".*") if "process_" in text]
        self.expect(counts, [{"labels": '{instance="n1"}', "value": 1}])

    def test_panels_show_no_other_cluster(self):
        self.expect(list(self.expressions("b")), [])


if __name__ == "__main__":
    unittest.main()
