# Runs podman with storage and networks of its own, and without a registry. The caller has made network, mount and process
# namespaces, and has set "work" and "packages".

install_engine() {
	local wanted=(podman runc netavark aardvark-dns iptables)
	dpkg -s "${wanted[@]}" >/dev/null 2>&1 && return
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${wanted[@]}" >/dev/null
}

# start_engine ARCHIVE loads an image, and serves Docker's API.
start_engine() {
	mount -t tmpfs tmpfs /run
	cat >"$work/containers.conf" <<-END
		[containers]
		default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
		log_driver = "k8s-file"
		http_proxy = false
		[network]
		network_backend = "netavark"
		network_config_dir = "$work/networks"
		[engine]
		runtime = "runc"
		cgroup_manager = "cgroupfs"
		events_logger = "file"
		lock_type = "file"
		pull_policy = "never"
		tmp_dir = "/run/engine"
	END
	printf '[storage]\ndriver = "overlay"\ngraphroot = "%s/storage"\nrunroot = "/run/storage"\n' "$work" >"$work/storage.conf"
	export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf DOCKER_HOST=unix://$work/engine.sock
	trap stop_engine EXIT
	podman load -q -i "$1" >/dev/null
	podman system service -t 0 "$DOCKER_HOST" 2>"$work/engine.log" &
	until [ -S "$work/engine.sock" ]; do
		kill -0 $!
		sleep 0.05
	done
}

# stop_engine keeps the containers' logs, and removes them, because their cgroups would outlast the namespaces.
stop_engine() {
	local name
	for name in $(podman ps -a --format '{{.Names}}'); do podman logs "$name" >"$work/$name.log" 2>&1 || true; done
	podman rm -a -f -t 0 >/dev/null
}
