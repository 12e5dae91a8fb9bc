# The checks for the image's content and the Helm chart. The script "run" runs them.
#
# No kubelet runs the pods. A container here is a process in the unpacked image, with the image's user and
# environment, a read-only root, and its own address on a bridge. /etc/hosts takes the place of DNS.

declare -A pids

# unpack_image prepares the image and the bridge.
unpack_image() {
	skopeo copy --quiet "oci-archive:$(echo "$packages"/gregor-image-*.tar)" "oci:$work/layout:gregor"
	umoci unpack --image "$work/layout:gregor" "$work/image"
	skopeo inspect --config --raw "oci:$work/layout:gregor" | jq .config >"$work/config.json"
	chmod 755 "$work/image"
	echo "127.0.0.1 localhost" >"$work/image/rootfs/etc/hosts"
	mount -t tmpfs tmpfs /run # for the names of network namespaces
	ip link add bridge type bridge
	ip address add 10.0.0.1/24 dev bridge
	ip link set bridge up
}

# new_host NUMBER NAME… creates the network and the volume of the container with the address 10.0.0.1NUMBER.
new_host() {
	ip netns add "host$1"
	ip link add "veth$1" master bridge up type veth peer name eth0 netns "host$1"
	ip -n "host$1" address add "10.0.0.1$1/24" dev eth0
	ip -n "host$1" link set eth0 up
	ip -n "host$1" link set lo up
	echo "10.0.0.1$1 ${*:2}" >>"$work/image/rootfs/etc/hosts"
	cp -a "$work/image/rootfs/data" "$work/data$1"
	echo '{"args": null, "env": []}' >"$work/spec$1.json"
}

# container NUMBER [ARGUMENT…] replaces the shell with a gregor process that runs in a container. The file
# specNUMBER.json supplies additional environment variables and the default arguments.
container() {
	local number=$1 env command user
	shift
	mapfile -t env < <(jq -r '(.Env // .env)[]' "$work/config.json" "$work/spec$number.json")
	mapfile -t command < <(jq -rs '.[0].Entrypoint[], (if $ARGS.positional == [] then .[1].args // .[0].Cmd else
		$ARGS.positional end)[]' "$work/config.json" "$work/spec$number.json" --args -- "$@")
	user=$(jq -r .User "$work/config.json")
	exec ip netns exec "host$number" \
		sh -ec 'mount --bind -o ro "$0" "$0"; mount --bind "$1" "$0/data"; shift; exec "$@"' \
		"$work/image/rootfs" "$work/data$number" \
		env -i "${env[@]}" "$(command -v chroot)" --userspec="$user" "$work/image/rootfs" "${command[@]}"
}

inside() { (container "$@"); }
start() { container "$@" 2>>"$work/node$1.log" & pids[$1]=$!; }
stop() { kill "${pids[$1]}" && wait "${pids[$1]}"; }
ready() { curl -fsS --noproxy '*' "http://10.0.0.1$1:9464/readyz"; }

check_image() {
	unpack_image
	has '"Architecture": "'"$arch" skopeo inspect "docker-archive:$(echo "$packages"/gregor-image-*.tar)"
	local setting
	for setting in $(jq -r '.Env[], .User, .Entrypoint[]' "$work/config.json"); do
		has "$setting" cat Dockerfile
	done
	has "BEGIN CERTIFICATE" head -n 1 "$work/image/rootfs/etc/ssl/certs/ca-certificates.crt"
}

has_three_voters() {
	inside 0 cluster describe -o json -b "$1" |
		jq -e '[.quorum.members[] | select(.role != "observer")] | length == 3'
}

# survives_restarts checks that a running cluster of three containers survives a full restart and the loss of a volume.
survives_restarts() {
	local i
	for i in 0 1 2; do eventually ready $i; done
	eventually inside 0 topic create words -p 3 -r 3 -b "$1"
	round_trip inside 1 -b "$1"
	eventually has_three_voters "$1" # until then, the first node's volume is the only one that counts for the quorum
	for i in 0 1 2; do stop $i; done
	for i in 0 1 2; do start $i; done
	for i in 0 1 2; do eventually ready $i; done
	# The first node must not create a second cluster when it loses its volume.
	stop 0
	find "$work/data0" -mindepth 1 -delete
	start 0
	eventually ready 0
	eventually inside 0 status -b "$1"
	has hello inside 0 consume words --from-beginning --exit-at-end -b "$1"
}

# start_kubernetes [FLAG…] starts an API server. It validates objects, but nothing runs them.
start_kubernetes() {
	etcd --data-dir "$work/etcd" --unsafe-no-fsync 2>"$work/etcd.out" &
	openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
	echo secret,admin,1,system:masters >"$work/tokens"
	kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$work" --token-auth-file "$work/tokens" \
		--advertise-address 10.0.0.1 --service-cluster-ip-range 10.1.0.0/24 --service-account-issuer https://test \
		--service-account-key-file "$work/accounts.key" --service-account-signing-key-file "$work/accounts.key" \
		"$@" 2>"$work/kubernetes.log" &
	kubernetes=$!
	eventually kube create namespace shop
	kube label namespace shop pod-security.kubernetes.io/warn=restricted >/dev/null
}

kube() { kubectl --server https://127.0.0.1:6443 --insecure-skip-tls-verify --token secret --namespace shop "$@"; }

render() { helm template gregor "$packages"/gregor-chart-*.tgz --namespace shop "$@"; }
apply() { kube apply --dry-run=server --validate=strict --warnings-as-errors -o json -f -; }

domain=gregor-nodes.shop.svc.cluster.local

# prepare_pod NUMBER creates the host and the settings for a pod of the StatefulSet in objects.json.
prepare_pod() {
	new_host "$1" "gregor-$1.$domain" gregor gregor.shop.svc
	mkdir -m 700 "$work/data$1/lost+found"
	# As the kubelet does, resolve the variables and then expand $(NAME) in the arguments.
	jq --arg i "$1" '.items[] | select(.kind == "StatefulSet").spec.template.spec.containers[0] |
		{"metadata.name": "gregor-\($i)", "spec.nodeName": "machine",
			"metadata.labels[\u0027apps.kubernetes.io/pod-index\u0027]": $i} as $fields |
		(.env | map({key: .name, value: (.value // $fields[.valueFrom.fieldRef.fieldPath] // "")}) |
			from_entries + {KUBERNETES_SERVICE_HOST: "10.0.0.1", KUBERNETES_SERVICE_PORT: "6443"}) as $env |
		{args: [.args[] | gsub("\\$\\((?<name>\\w+)\\)"; $env[.name])],
			env: [$env | to_entries[] | .key + "=" + .value]}' \
		"$work/objects.json" >"$work/spec$1.json"
}

# start_pods starts the pods of the StatefulSet in objects.json, in reverse order.
start_pods() {
	local i
	for i in 0 1 2; do prepare_pod $i; done
	for i in 2 1 0; do start $i; done
}

# run_jobs runs each container of the Jobs in objects.json on host 3, and retries the container until it succeeds.
run_jobs() {
	local containers spec
	new_host 3 job
	mkdir -p "$work/image/rootfs/apply"
	jq -j '.items[].data["cluster.yaml"] // empty' "$work/objects.json" >"$work/image/rootfs/apply/cluster.yaml"
	mapfile -t containers < <(jq -c '.items[] | select(.kind == "Job").spec.template.spec.containers[] |
		{args, env: [.env[] | .name + "=" + .value]}' "$work/objects.json")
	for spec in "${containers[@]}"; do
		echo "$spec" >"$work/spec3.json"
		eventually inside 3
	done
}

check_chart() {
	unpack_image
	has "0 chart(s) failed" helm lint --strict "$packages"/gregor-chart-*.tgz -f test/e2e/packages/values.yaml
	if render --set node=5 >/dev/null 2>&1; then
		echo "the chart accepts a misspelt value" >&2
		return 1
	fi
	# The API server does not know the Prometheus operator's custom resources, so only check the rendered text.
	has "alert: GregorNodeDown" render --set metrics.rules=true
	has kubernetes_pod_name render --set metrics.podMonitor=true -f test/e2e/packages/values.yaml
	start_kubernetes
	render | apply >/dev/null
	local bucket=(--set bucket.url=s3://kafka,bucket.keySecret=key,bucket.azureTokenSecret=token,serviceAccount.create=true,podLabels.a=b)
	render "${bucket[@]}" | apply >/dev/null
	has 'serviceAccountName: "gregor"' render "${bucket[@]}"
	has "mountPath: /bucket-key" render "${bucket[@]}"
	render -f test/e2e/packages/values.yaml | apply >"$work/objects.json"
	disown $kubernetes && kill -9 $kubernetes
	jq -j '.items[].data["gregor.json"] // empty' "$work/objects.json" | cmp - packaging/monitoring/dashboard.json

	start_pods
	run_jobs
	eventually has 86400000 inside 3 topic describe orders -o json
	eventually has backfill inside 3 quota list
	survives_restarts gregor:9092
	eventually has '"orders"' curl -fsS --noproxy '*' -H 'Host: kafka.example.org' http://10.0.0.11:9464/v1/topics
}

check_secure_chart() {
	unpack_image
	local values=(-f test/e2e/packages/values.yaml -f test/e2e/packages/secure-values.yaml) keys=$work/image/rootfs/keys file
	has "0 chart(s) failed" helm lint --strict "$packages"/gregor-chart-*.tgz "${values[@]}"
	has "describe=cluster" render "${values[@]}" --set metrics.podMonitor=true
	if render "${values[@]}" --set 'metrics.podMonitor=true,users[0].name=prometheus' >/dev/null 2>&1; then
		echo "the chart gives the user prometheus two passwords" >&2
		return 1
	fi
	start_kubernetes
	render "${values[@]}" | apply >"$work/objects.json"
	# An upgrade keeps the keys, also one from the chart of 0.5.
	git archive $release_0_5 packaging/helm | tar -x -C "$work"
	cp packaging/monitoring/{alerts.yml,dashboard.json} "$work/packaging/helm/gregor"
	release() {
		helm upgrade --install gregor "$1" "${values[@]}" --no-hooks --namespace shop \
			--kube-apiserver https://127.0.0.1:6443 --kube-insecure-skip-tls-verify --kube-token secret >/dev/null
		kube get secret gregor-keys -o jsonpath='{.data}'
	}
	release "$work/packaging/helm/gregor" >"$work/keys.json"
	release "$packages"/gregor-chart-*.tgz | cmp - "$work/keys.json"
	release "$packages"/gregor-chart-*.tgz | cmp - "$work/keys.json"
	disown $kubernetes && kill -9 $kubernetes

	mkdir "$keys"
	for file in $(jq -r 'keys[]' "$work/keys.json"); do
		jq -r --arg file "$file" '.[$file]' "$work/keys.json" | base64 -d >"$keys/$file"
	done
	echo "correct horse" >"$keys/password-0"
	start_pods
	run_jobs
	ready() { curl -fsS --noproxy '*' --cacert "$keys/ca.pem" "https://10.0.0.1$1:9464/readyz"; }
	survives_restarts ""
	topics() { curl -sS --noproxy '*' --cacert "$keys/ca.pem" "$@" https://10.0.0.10:9464/v1/topics; }
	eventually has '"total":1' topics -u "shop:correct horse"
	has 401 topics -o /dev/null -w '%{http_code}'
	# A rollback brings back a Secret whose authority the cluster does not trust.
	render "${values[@]}" --show-only templates/security.yaml >"$work/other.yaml"
	for file in ca.pem ca.key; do
		ruby -ryaml -e 'print YAML.load_file(ARGV[0])["data"][ARGV[1]]' "$work/other.yaml" $file | base64 -d >"$keys/$file"
	done
	eventually says "has outdated keys" inside 0 status --command-config /data/secrets/admin.properties
}
