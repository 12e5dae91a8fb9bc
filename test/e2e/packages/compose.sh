# The checks in which a real engine runs the image. The script "run" runs them.

load_image() {
	start_engine "$packages"/gregor-image-*.tar
	PATH=$PWD/bin:$PATH
}

docker() { podman "$@"; }
within() { docker exec "$1" gregor "${@:2}"; }
has_records() { eventually has hello "$@" consume words --from-beginning --exit-at-end; }
says() { ("${@:2}" 2>&1 || true) | has "$1" cat; } # like "has", for a command that may fail

# compose ARGUMENT… uses $file. Without systemd, podman runs no health check by itself.
compose() { docker-compose -f "$file" "$@" 2>>"$work/compose.log"; }
up() {
	local id
	compose up -d --pull never
	for id in $(compose ps -q); do eventually podman healthcheck run "$id"; done
}

check_docker_run() {
	load_image
	local command id
	command=$(grep -m 1 '^docker run' README.md)
	id=$(${command/run/run -d})
	round_trip gregor
	docker rm -f "$id" >/dev/null

	# The node's services and the commands in its container cannot reach the address that it advertises.
	id=$(docker run -d -p 127.0.0.1:19092:9092 -p 127.0.0.1:9464:9464 -e GREGOR_ADVERTISE=localhost:19092 -v gregor:/data gregor)
	has_records gregor -b localhost:19092
	has_records within "$id"
	has '"words"' curl -fsS http://localhost:9464/v1/topics
	eventually has '"id"' curl -fsS --json '{"schema": "\"int\""}' http://localhost:9464/registry/subjects/s/versions
	eventually gregor schema list
	eventually gregor connector list

	says "both /data and /kafka hold a node" docker run --rm -v gregor:/data -v gregor:/kafka gregor
	says "both /bitnami and /kafka hold a node" docker run --rm -v gregor:/bitnami -v gregor:/kafka gregor
	id=$(docker run -d -v shared:/kafka -e KAFKA_LOG_DIRS=/kafka/one gregor)
	round_trip within "$id"
	says "set KAFKA_LOG_DIRS=/kafka/one again" docker run --rm -v shared:/kafka gregor
	mkdir "$work/bound"
	says "chown -R 65532" docker run --rm -v "$work/bound:/data" gregor
	chown -R 65532 "$work/bound"
	echo 'correct "horse"' >"$work/password"
	id=$(docker run -d --read-only -p 127.0.0.1:9465:9464 -v "$work/bound:/data" -v "$work/password:/password" \
		-e GREGOR_ADMIN_PASSWORD_FILE=/password gregor start --secure)
	round_trip within "$id"
	has gregor_ready curl -sk --noproxy '*' -u 'admin:correct "horse"' https://localhost:9465/metrics
}

check_compose() {
	load_image
	local file=$packages/compose.yaml i
	up
	round_trip gregor
	compose down
	up
	has_records within gregor-gregor-1
	compose down

	file=$packages/cluster.yaml
	compose up -d --pull never
	round_trip gregor
	gregor topic describe words -o json | jq -e '[.. | .replicas? | arrays | length] | min == 3' >/dev/null
	for i in 0 1 2; do eventually has healthy within "gregor-cluster-gregor-$i-1" status; done
	compose down
	up
	has_records gregor -b localhost:9093
	has_records within gregor-cluster-gregor-1-1
}

check_styles() {
	load_image
	local file
	for file in test/e2e/packages/styles/*.yaml; do
		up
		round_trip gregor
		compose down
		up
		has_records gregor
		has healthy within kafka status
		compose down -v
	done
}

# check_image_upgrade begins with a node that 0.5 has put beside Kafka's volume, and follows the advice that it then gets.
check_image_upgrade() {
	load_image
	local file=$work/compose.yaml
	docker create --name old gregor >/dev/null
	docker cp "$(scripts/build-commit $release_0_5)" old:/usr/bin/gregor
	docker commit -q old gregor:old >/dev/null
	sed 's/image: gregor/&:old/' test/e2e/packages/styles/bitnami.yaml >"$file"
	up
	round_trip gregor
	sed -i 's/gregor:old/gregor/' "$file" && up
	has_records gregor
	says "may lose its records" gregor status

	compose stop
	docker cp kafka:/data/. - >"$work/data.tar"
	sed -i 's|kafka:/bitnami|moved:/data|; s/{kafka: {}}/{moved: {}}/' "$file"
	compose down
	compose create --pull never
	docker cp -a - kafka:/data <"$work/data.tar"
	up
	compose down
	up
	has_records gregor
	has healthy gregor status
}
