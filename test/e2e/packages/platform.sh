# The checks of the chart's zones, outside clients and hooks against a real API server. The script "run" runs them.

# refuses TEXT ARGUMENT… succeeds if the chart does not render with the arguments, and says why.
refuses() {
	local output
	! output=$(render "${@:2}" 2>&1) && [[ $output == *"$1"* ]] && return
	echo "${*:2}: want a refusal with \"$1\", got: ${output:0:300}" >&2
	return 1
}

# use_kubernetes lets plain helm and kubectl commands reach the API server.
use_kubernetes() {
	export KUBECONFIG=$work/kubeconfig
	kubectl config set-cluster test --server https://127.0.0.1:6443 --insecure-skip-tls-verify >/dev/null
	kubectl config set-credentials admin --token secret >/dev/null
	kubectl config set-context test --cluster test --user admin --namespace shop >/dev/null
	kubectl config use-context test >/dev/null
}

install_chart() { helm upgrade --install gregor "$packages"/gregor-chart-*.tgz --no-hooks "$@"; }

check_chart_forms() {
	ip address add 10.0.0.1/24 dev lo
	local secure=security.enabled=true form
	refuses external.insecure=true --set external.type=loadbalancer
	refuses external.insecure=true --set external.type=nodeport,external.host=a.example.org
	refuses security.enabled=true --set external.type=tlsroute,external.domain=example.org,external.insecure=true
	refuses external.domain --set $secure,external.type=tlsroute
	refuses external.host --set $secure,external.type=nodeport
	refuses "no effect" --set "$secure,external.type=nodeport,external.host=a,external.sources={10.0.0.0/8}"
	refuses "remove listeners" --set $secure,external.type=loadbalancer,config.listeners=a
	refuses security.enabled=true --set security.serviceAccountAudience=gregor

	for form in external-dns{,.alpha}.kubernetes.io/hostname Prune=false; do
		has "$form" render --set $secure,external.type=loadbalancer,external.domain=example.org
	done
	[[ $(render --set fixedUser=false) != *65532* ]]
	mkdir -p "$work/parent/charts" && cp "$packages"/gregor-chart-*.tgz "$work/parent/charts"
	echo '{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: gregor, version: ">0-0", condition: gregor.enabled}]}' \
		>"$work/parent/Chart.yaml"
	has StatefulSet helm template shop "$work/parent" --set gregor.enabled=true

	start_kubernetes --authorization-mode RBAC
	use_kubernetes
	kube create -f "$cache/tlsroutes.yaml" >/dev/null
	eventually kube get tlsroutes
	for form in zones.readNodes=true zones.readNodes=true,serviceAccount.name=own external.type=portforward fixedUser=false \
		external.type=loadbalancer,external.insecure=true \
		"$secure,external.type=loadbalancer,external.sources={10.0.0.0/8},external.annotations.a=b" \
		$secure,external.type=loadbalancer,external.domain=example.org \
		$secure,external.type=nodeport,external.host=192.0.2.1,nodes=12 \
		$secure,external.type=tlsroute,external.domain=example.org \
		$secure,external.type=tlsroute,external.domain=example.org,external.gateway.name=edge,external.gateway.sectionName=tls \
		$secure,security.serviceAccountAudience=gregor; do
		render --set "$form" | apply >/dev/null
	done
	admitted_ports() { render --set "$1" | apply | jq -c '[.items[] | select(.kind == "NetworkPolicy").spec.ingress[].ports[]?.port]'; }
	has '[9094]' admitted_ports $secure,external.type=loadbalancer
	has '[]' admitted_ports external.type=portforward

	# An upgrade from the chart without these values works for someone who may only edit objects in the namespace.
	helm install gregor test/e2e/operations/testdata/chart-without-zones.tgz --no-hooks --set nodes=6 >/dev/null
	kube create role editor --verb '*' --resource secrets,services,statefulsets,networkpolicies,poddisruptionbudgets >/dev/null
	kube create rolebinding editor --role editor --user editor >/dev/null
	install_chart --reuse-values --kube-as-user editor >/dev/null
	hooks() { install_chart --reuse-values --dry-run=server --set "$1" -o json | jq -c '[.hooks[].events[]] | sort'; }
	has '["post-rollback","pre-rollback","pre-upgrade"]' hooks nodes=6
	kube patch statefulset gregor --subresource status --type merge -p '{"status": {"replicas": 6, "readyReplicas": 6}}' >/dev/null
	has '["post-rollback","pre-rollback"]' hooks nodes=6
	has '["post-rollback","post-upgrade","pre-rollback","pre-upgrade"]' hooks nodes=3
}

add_machine() {
	kube create -f - >/dev/null <<<'{"apiVersion": "v1", "kind": "Node",
		"metadata": {"name": "machine", "labels": {"topology.kubernetes.io/zone": "west-1"}}}'
}

give_address() {
	kube patch service "$1" --subresource status --type merge -p '{"status": {"loadBalancer": {"ingress": [{"ip": "'"$2"'"}]}}}' >/dev/null
}

# One pod reads its zone and its load balancers with the rights that the chart gives it.
check_load_balancer() {
	unpack_image
	start_kubernetes --authorization-mode RBAC --feature-gates PodTopologyLabelsAdmission=true
	use_kubernetes
	add_machine
	install_chart --set nodes=1,security.enabled=true,zones.readNodes=true,external.type=loadbalancer >"$work/notes"
	kube get statefulsets -o json >"$work/objects.json"

	local root=$work/image/rootfs file
	local account=$root/var/run/secrets/kubernetes.io/serviceaccount
	mkdir -p "$root/keys" "$account"
	for file in ca.pem ca.key admin-password; do
		kube get secret gregor-keys -o json | jq -r --arg file $file '.data[$file]' | base64 -d >"$root/keys/$file"
	done
	kube create token "$(jq -r '.items[0].spec.template.spec.serviceAccountName' "$work/objects.json")" >"$account/token"
	cp "$work/apiserver.crt" "$account/ca.crt"
	printf shop >"$account/namespace"
	prepare_pod 0
	ip -n host0 address add 10.0.0.20/24 dev eth0
	ip -n host0 address add 10.0.0.21/24 dev eth0
	start 0
	eventually grep "has no address yet" "$work/node0.log"
	eventually curl -fsSk --noproxy '*' https://10.0.0.10:9464/livez
	give_address gregor-external 10.0.0.20
	give_address gregor-0-external 10.0.0.21

	sed -n '/^Connect from outside/,/^$/p' "$work/notes" | tail -n +2 >"$work/connect"
	cp "$root/usr/bin/gregor" "$work/gregor"
	as_noted() { (cd "$work" && PATH=$work:$PATH bash -e connect); }
	eventually has healthy as_noted
	outside() { GREGOR_CLIENT=$work/admin.properties "$work/gregor" -b 10.0.0.20:9094 "$@"; }
	round_trip outside
	has 10.0.0.21:9094 outside cluster describe
	has west-1 outside cluster describe
	give_address gregor-0-external 10.0.0.22
	reports_move() { [[ $(inside 0 status) == *"moved from 10.0.0.21 to 10.0.0.22"* ]]; }
	eventually reports_move

	# Without readNodes, the pod relies on the label that it gets when it is bound to a machine.
	jq '.items[0].spec.template | .apiVersion = "v1" | .kind = "Pod" | .metadata.name = "bound" |
		.spec.volumes += [{name: "data", emptyDir: {}}]' "$work/objects.json" | kube create -f - >/dev/null
	kube create --raw /api/v1/namespaces/shop/pods/bound/binding -f - >/dev/null \
		<<<'{"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "bound"}, "target": {"kind": "Node", "name": "machine"}}'
	has west-1 kube get pod bound -o jsonpath='{.metadata.labels.topology\.kubernetes\.io/zone}'
}
