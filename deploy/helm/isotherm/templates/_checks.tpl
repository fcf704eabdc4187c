{{/*
Helm applies one object after the other, so a change that Kubernetes refuses leaves the earlier objects changed. These checks
fail while the chart is rendered, before anything is applied. Under `helm template`, `lookup` finds nothing.
*/}}

{{/* The number of pods that a kind has now. Takes the root and the kind. */}}
{{- define "isotherm.presentPods" -}}
{{- $name := printf "%s-%s" .root.Release.Name .kind -}}
{{- $set := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name -}}
{{- $count := dig "spec" "replicas" 0 $set -}}
{{- /* While volumes are enlarged, the pods run without their StatefulSet. */ -}}
{{- if and (not $set) .root.Release.IsUpgrade -}}
{{- range (lookup "v1" "Pod" .root.Release.Namespace "").items -}}
{{- if eq (dig "metadata" "labels" "app" "" .) $name -}}
{{- $count = max $count (dig "metadata" "labels" "apps.kubernetes.io/pod-index" "0" . | atoi) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $count -}}
{{- end -}}

{{/* The bytes of a quantity, or nothing if it is none. Kubernetes respells quantities: 1024Gi comes back as 1Ti. */}}
{{- define "isotherm.bytes" -}}
{{- $text := toString . | trim -}}
{{- $number := regexFind "^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][+-]?[0-9]+)?" $text -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 -}}
{{- $power := 1 -}}
{{- range list "Ki" "Mi" "Gi" "Ti" "Pi" "Ei" }}{{ $power = mul $power 1024 }}{{ $_ := set $units . $power }}{{ end -}}
{{- $unit := get $units (trimPrefix $number $text) -}}
{{- if and $number $unit }}{{ mulf (float64 $number) $unit | printf "%.0f" }}{{ end -}}
{{- end -}}

{{/* Takes the root, the kind, its settings, and its present StatefulSet. */}}
{{- define "isotherm.checkVolumes" -}}
{{- $wanted := include "isotherm.bytes" .settings.storage -}}
{{- if not $wanted -}}
{{- fail (printf "%s.storage is %v: give a size such as 100Gi" .kind .settings.storage) -}}
{{- end -}}
{{- range dig "spec" "volumeClaimTemplates" list .set -}}
{{- $size := .spec.resources.requests.storage -}}
{{- $present := include "isotherm.bytes" $size -}}
{{- if gt (float64 $wanted) (float64 $present) -}}
{{- fail (printf "%s.storage is %v, but Kubernetes cannot change the %s of the StatefulSet %s: keep that size, or follow \"Enlarge volumes\" in the README of the chart" $.kind $.settings.storage $size $.set.metadata.name) -}}
{{- else if ne $wanted $present -}}
{{- fail (printf "%s.storage is %v, but volumes cannot shrink: keep %s" $.kind $.settings.storage $size) -}}
{{- end -}}
{{- $class := .spec.storageClassName | default "" -}}
{{- if ne $class ($.root.Values.storageClass | default "" | toString) -}}
{{- fail (printf "storageClass cannot change, because the volumes exist: keep %q" $class) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes the root. */}}
{{- define "isotherm.checkName" -}}
{{- /* Every pod gets a label of at most 63 characters: the name of its StatefulSet, a dash, and a hash of up to 10. */ -}}
{{- if gt (len .Release.Name) 47 -}}
{{- /* A release whose hash happened to be shorter has pods, and can still be upgraded. */ -}}
{{- if not (lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-node" .Release.Name) | dig "status" "replicas" 0) -}}
{{- fail (printf "the name of the release has %d characters, so Kubernetes could not create its pods: choose one of at most 47" (len .Release.Name)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes the root. */}}
{{- define "isotherm.checkSecurity" -}}
{{- /* As a condition, the text "false" would count as true. */ -}}
{{- if not (or .Values.certificates (eq (toString .Values.insecure) "true")) -}}
{{- fail "without certificates, every pod of the Kubernetes cluster can read and change all data: name a Secret in the value certificates, as the README of the chart shows, or accept that with --set insecure=true" -}}
{{- end -}}
{{- end -}}

{{/* Takes the root. */}}
{{- define "isotherm.checkMembers" -}}
{{- $name := printf "%s-meta" .Release.Name -}}
{{- $wanted := int .Values.meta.members -}}
{{- $given := .Values.meta.removedMembers | default list -}}
{{- if not (and (kindIs "slice" $given) (regexMatch "^([1-9][0-9]*,)*$" (printf "%s," (join "," $given) | trimPrefix ","))) -}}
{{- fail (printf "meta.removedMembers is %v: give a list of ids, such as {2,3}" $given) -}}
{{- end -}}
{{- $removed := toStrings $given -}}
{{- range $removed -}}
{{- if le (atoi .) $wanted -}}
{{- fail (printf "meta.members is %d, but member %s is in meta.removedMembers, and the id of a removed member cannot be used again" $wanted .) -}}
{{- end -}}
{{- end -}}
{{- $present := include "isotherm.presentPods" (dict "root" . "kind" "meta") | int -}}
{{- /* `kubectl scale` stops members, but removes none. */ -}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "containers" list -}}
{{- range .env -}}
{{- if and (eq .name "ISOTHERM_JOIN") .value -}}
{{- $present = max $present (len (regexFindAll (printf "=%s-[0-9]+[.]" $name) .value -1)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* After `helm uninstall` only the volumes tell. A cluster has at most five members. */ -}}
{{- if not $present -}}
{{- range untilStep (add1 $wanted | int) 6 1 -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}{{ $present = . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- /* Even three of five are too few: they restart one by one, and then two are left. */ -}}
{{- $dropped := untilStep (add1 $wanted | int) (add1 $present | int) 1 | toStrings -}}
{{- range $dropped -}}
{{- if not (has . $removed) -}}
{{- fail (printf "lowering meta.members from %d to %d would lose the quorum of the meta service. First run `isotherm meta remove ID` for each of %s, and then confirm that with --set 'meta.removedMembers={%s}'" $present $wanted (join ", " $dropped) (concat $dropped $removed | uniq | join ",")) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The field updateStrategy as JSON, or nothing to leave it as it is. Takes the root and the present StatefulSet. */}}
{{- define "isotherm.updateStrategy" -}}
{{- $given := .root.Values.updateStrategy | default dict -}}
{{- $type := $given.type | default "RollingUpdate" | toString -}}
{{- $isApplied := false -}}
{{- $ownsRolling := false -}}
{{- $others := dict -}}
{{- range dig "metadata" "managedFields" list .set -}}
{{- $fields := dig "fieldsV1" "f:spec" "f:updateStrategy" dict . -}}
{{- if not (contains "helm" .manager) -}}
{{- $others = merge $others $fields -}}
{{- else if eq .operation "Apply" -}}
{{- $isApplied = true -}}
{{- $ownsRolling = hasKey $fields "f:rollingUpdate" -}}
{{- end -}}
{{- end -}}
{{- if eq $type "OnDelete" -}}
{{- /* Kubernetes refuses rollingUpdate beside OnDelete. Helm 4 applies on the server, which removes only what Helm alone has set. */ -}}
{{- if and $isApplied (dig "spec" "updateStrategy" "rollingUpdate" nil .set) (or (not $ownsRolling) (hasKey $others "f:rollingUpdate")) -}}
{{- fail (printf "Helm cannot switch to OnDelete, because it has not set rollingUpdate itself. Run this, which restarts no pod, and repeat the upgrade: kubectl patch statefulset %s-meta %[1]s-node --namespace %s --patch '{\"spec\":{\"updateStrategy\":{\"rollingUpdate\":null}}}'" .root.Release.Name .root.Release.Namespace) -}}
{{- end -}}
{{- /* The patches of Helm 3 need a null. On the server, that would keep the defaults that Kubernetes has added to the field. */ -}}
{{- ternary (dict "type" $type) (dict "type" $type "rollingUpdate" nil) $isApplied | toJson -}}
{{- else if ne $type "RollingUpdate" -}}
{{- fail (printf "updateStrategy.type is %s: give RollingUpdate or OnDelete" $type) -}}
{{- else if or $given (not $others) -}}
{{- /* With the defaults spelled out, Helm owns them and can remove them later. A strategy that was set with kubectl stays. */ -}}
{{- merge (deepCopy $given) (dict "type" $type "rollingUpdate" (dict "partition" 0)) | toJson -}}
{{- end -}}
{{- end -}}
