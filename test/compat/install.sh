# Downloads clients from their package registries and installs them in test/compat/.cache. Sourced by test/compat/run.

KAFKA_VERSION=4.3.1
KAFKA_OLD_VERSION=2.8.2

# apt_need COMMAND PACKAGE… installs packages unless the command exists.
apt_need() {
	local command=$1
	shift
	command -v "$command" >/dev/null && return
	[ "$(id -u)" -eq 0 ] || { echo "$command is missing: install $*"; return 1; }
	DEBIAN_FRONTEND=noninteractive apt-get install -y -q "$@" ||
		{ apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q "$@"; }
}

# once NAME COMMAND… creates the directory $CACHE/NAME, and runs a command that fills it. The command gets the directory
# as its last argument. If the command has succeeded before, it does not run again.
once() {
	local dir=$CACHE/$1
	shift
	[ ! -e "$dir/.done" ] || return 0
	rm -rf "$dir"
	mkdir -p "$dir"
	"$@" "$dir"
	touch "$dir/.done"
}

# install_java installs the jars for Apache Kafka's tools, clients and broker.
install_java() {
	apt_need javac default-jdk-headless
	apt_need mvn maven
	apt_need python3 python3
	once "java/$KAFKA_VERSION" java_jars "$COMPAT/java/pom-new.xml"
}
install_java_old() {
	install_java
	once "java/$KAFKA_OLD_VERSION" java_jars "$COMPAT/java/pom-old.xml"
}
# java_jars copies a POM's dependencies into a directory whose name ends with the Kafka version.
java_jars() { # POM DIR
	mvn -q -B -f "$1" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory="$2" \
		-Dkafka="${2##*[/-]}"
}

# venv NAME REQUIREMENT… creates the Python environment $CACHE/python/NAME.
venv() {
	local name=$1
	shift
	# ensurepip is a module, not a command, so apt_need never finds it and always installs the package.
	python3 -c 'import ensurepip, venv' 2>/dev/null || apt_need ensurepip python3-venv
	once "python/$name" venv_make "$@"
}
venv_make() { # REQUIREMENT… DIR
	local dir=${*: -1}
	python3 -m venv "$dir"
	"$dir/bin/pip" install -q --disable-pip-version-check "${@:1:$#-1}"
}

# go_program NAME [CGO_ENABLED] builds the module test/compat/NAME as $CACHE/go/NAME.
go_program() {
	mkdir -p "$CACHE/go"
	(cd "$COMPAT/$1" && CGO_ENABLED=${2:-0} go build -mod=readonly -o "$CACHE/go/$1" .)
}

# go_module MODULE@VERSION DIR copies a module's source code, so that its tests can run.
go_module() {
	local from
	from=$(cd / && go mod download -json "$1" | python3 -c 'import json, sys; print(json.load(sys.stdin)["Dir"])')
	mkdir -p "$2"
	cp -r "$from/." "$2"
	chmod -R u+w "$2"
}
