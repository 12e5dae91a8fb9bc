# Clients for the Kafka Connect and Confluent REST Proxy APIs.

CONNECT_PYTHON=1.0.0
BRIDGE_PYTHON=0.7.1

case_add rest-connect kafka-connect-py $CONNECT_PYTHON quick install_rest rest_connect 120
case_add rest-proxy kafka-bridge-client $BRIDGE_PYTHON quick install_rest rest_proxy 120

install_rest() {
	install_gregor
	venv "rest-$CONNECT_PYTHON-$BRIDGE_PYTHON" "kafka-connect-py==$CONNECT_PYTHON" "kafka-bridge-client==$BRIDGE_PYTHON"
}
rest_python() { "$CACHE/python/rest-$CONNECT_PYTHON-$BRIDGE_PYTHON/bin/python" "$COMPAT/rest/$1" "${@:2}"; }

# rest_connect tests a node's built-in worker. Against Apache Kafka, it starts a separate worker.
rest_connect() {
	local url
	if [ "$AGAINST" = gregor ]; then
		http_node
		url=$HTTP/connect
	else
		mkdir files
		url=http://127.0.0.1:$(free_port)
		gregor connect --listen "${url#http://}" 2>worker.log &
	fi
	until_true 60 curl -fs "$url/health"
	rest_python connectors.py "$url" "$WORK/files"
}

rest_proxy() {
	[ "$AGAINST" = gregor ] || skip "Apache Kafka has no REST proxy"
	http_node
	gregor topic create orders -p 3
	rest_python proxy.py "$HTTP/rest"
	has "$(gregor group describe billing)" '^orders +0 +([0-9]+) +\1 +0'
}
