# The check of logins with service accounts, with tokens from a real API server. The script "run" runs it.

# pod_token ACCOUNT [FLAG…] replaces the client pod's token, as the kubelet does.
pod_token() {
	kube create token "$@" >"$work/image/rootfs/token.new"
	mv "$work/image/rootfs/token"{.new,}
}

# denied TEXT ARGUMENT… succeeds if a command in the client pod fails, and says why.
denied() {
	local output
	! output=$(inside 1 "${@:2}" 2>&1) && [[ $output == *"$1"* ]] && return
	echo "${*:2}: want a failure with \"$1\", got: $output" >&2
	return 1
}

check_service_accounts() {
	unpack_image
	start_kubernetes --authorization-mode RBAC --anonymous-auth=false
	local root=$work/image/rootfs name
	local account=$root/var/run/secrets/kubernetes.io/serviceaccount
	for name in default web other; do kube create serviceaccount $name >/dev/null; done
	has 401 curl -s --noproxy '*' --cacert "$work/apiserver.crt" https://10.0.0.1:6443/openid/v1/jwks
	cat >"$work/values.yaml" <<-END
		nodes: 1
		security: {enabled: true, serviceAccountAudience: gregor}
		external: {type: portforward, port: 9094}
		topics: [{name: orders}]
		apply: {acls: [{principal: "User:system:serviceaccount:shop:web", produce: [orders]}]}
	END
	render -f "$work/values.yaml" | apply >"$work/objects.json"
	has true jq '.items[] | select(.kind == "StatefulSet").spec.template.spec.automountServiceAccountToken' "$work/objects.json"
	mkdir -p "$root/keys" "$account"
	for name in ca.pem ca.key admin-password admin.properties; do
		jq -r --arg name $name '.items[] | select(.kind == "Secret").data[$name]' "$work/objects.json" | base64 -d >"$root/keys/$name"
	done
	cp "$work/apiserver.crt" "$account/ca.crt"
	printf shop >"$account/namespace"

	# The node starts although the API server refuses its token, and takes the next one from the file.
	kube create token default --audience elsewhere >"$account/token"
	prepare_pod 0
	start 0
	run_jobs
	reports_keys() { [[ $(inside 3 status) == *"cannot fetch the keys"* ]]; }
	eventually reports_keys
	kube create token default >"$account/token"
	eventually has healthy inside 3 status

	new_host 1 web
	cat >"$root/client.properties" <<-END
		bootstrap.servers=gregor.shop.svc:9092
		security.protocol=SASL_SSL
		ssl.truststore.type=PEM
		ssl.truststore.location=/keys/ca.pem
		sasl.mechanism=OAUTHBEARER
		sasl.oauthbearer.token.endpoint.url=file:///token
	END
	echo '{"env": ["GREGOR_CLIENT=/client.properties"]}' >"$work/spec1.json"
	pod_token web --audience gregor
	eventually inside 1 produce orders inside
	inside 0 produce orders outside --command-config /client.properties -b localhost:9094 >/dev/null 2>&1
	has inside inside 3 consume orders --from-beginning --exit-at-end
	has outside inside 3 consume orders --from-beginning --exit-at-end
	denied orders consume orders --from-beginning --exit-at-end
	has orders curl -fsS --noproxy '*' --cacert "$root/keys/ca.pem" --oauth2-bearer "$(cat "$root/token")" https://10.0.0.10:9464/v1/topics

	pod_token other --audience gregor
	denied TOPIC_AUTHORIZATION_FAILED produce orders stranger
	pod_token web
	denied "the token's audience is" produce orders usual
	pod_token web --audience vault
	denied "the token's audience is" produce orders foreign

	disown $kubernetes
	pod_token web --audience gregor
	kill -9 $kubernetes
	inside 1 produce orders "without the API server" >/dev/null 2>&1
}
