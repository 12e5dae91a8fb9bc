# Schema registry clients, with their serializers for Avro, JSON Schema and Protobuf.

REGISTRY_JAVASCRIPT=1.10.1

case_add schemas "schema registry" $REGISTRY_JAVASCRIPT quick install_schemas schemas

install_schemas() {
	[ "$AGAINST" = gregor ] || return 0
	install_gregor
	install_franz_go
	install_schemas_python
	apt_need node nodejs
	apt_need npm npm
	once "node/schemas-$(md5sum <"$COMPAT/schemaregistry/package.json" | cut -c-8)" schemas_packages
}
# The console's browser tests use this environment, too.
install_schemas_python() {
	venv schemas-$CONFLUENT_PYTHON "confluent-kafka[avro,json,protobuf,schemaregistry]==$CONFLUENT_PYTHON" fastavro==1.16.0
}
schemas_packages() { # DIR
	cp "$COMPAT/schemaregistry/package.json" "$1"
	(cd "$1" && npm install --no-audit --no-fund --loglevel=error)
}

# schemas_client CLIENT write|read runs a client.
schemas_client() {
	local dir
	case $1 in
	go) "$CACHE/go/franz-go" "$BOOTSTRAP" "$2" "$REGISTRY" ;;
	python) "$CACHE/python/schemas-$CONFLUENT_PYTHON/bin/python" "$COMPAT/confluent/schemas.py" "$2" "$BOOTSTRAP" "$REGISTRY" ;;
	javascript)
		dir=$CACHE/node/schemas-$(md5sum <"$COMPAT/schemaregistry/package.json" | cut -c-8)
		cp "$COMPAT/schemaregistry/schemas.js" "$dir"
		node "$dir/schemas.js" "$2" "$BOOTSTRAP" "$REGISTRY"
		;;
	esac
}

schemas() {
	[ "$AGAINST" = gregor ] || skip "Apache Kafka has no schema registry"
	local client
	http_node
	REGISTRY=$HTTP/registry
	for client in avro json protobuf; do gregor topic create "people-$client" -p 1; done
	for client in python javascript go; do
		step "write with $client"
		schemas_client $client write
	done
	for client in python javascript go; do
		step "read with $client"
		is "$(schemas_client $client read)" "$(for format in avro json protobuf; do printf "$format %s\n" 'Go 16' 'JavaScript 29' 'Python 35'; done)"
	done
	step "connectors read what the clients have written"
	for client in avro.Avro json.JsonSchema protobuf.Protobuf; do
		curl -fsS -X PUT -H 'Content-Type: application/json' "$HTTP/connect/connectors/${client%.*}/config" -d "{\"connector.class\": \"FileStreamSink\",
			\"topics\": \"people-${client%.*}\", \"file\": \"$WORK/files/${client%.*}\", \"value.converter\": \"io.confluent.connect.${client}Converter\"}" >connector.log
		until_true 60 has_lines 3 "files/${client%.*}"
		is "$(sed 's/.*name\W*\([A-Za-z]*\).*/\1/' "files/${client%.*}" | sort | xargs)" 'Go JavaScript Python'
	done
	step "all clients share one version of each schema"
	is "$(curl -fsS "$REGISTRY/subjects")" '["people-avro-value","people-json-value","people-protobuf-value"]'
	for client in avro json protobuf; do is "$(curl -fsS "$REGISTRY/subjects/people-$client-value/versions")" '[1]'; done
}
has_lines() { [ -f "$2" ] && [ "$(wc -l <"$2")" = "$1" ]; } # COUNT FILE
