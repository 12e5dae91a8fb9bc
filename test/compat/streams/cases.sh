# Compares package streams with Java's Kafka Streams. Both run the same random topologies, and each also resumes
# applications that the other one has started.
#   SEED=n       seed for the topologies and inputs (default: random)
#   ONLY=n,…     run only the topologies with these numbers
#   REPORT=FILE  also write the table of results to this file

STREAMS_VERSION=$(sed -n 's:.*<kafka.version>\(.*\)</kafka.version>.*:\1:p' "$ROOT/test/compat/recorder/pom.xml")

case_add streams kafka-streams "$STREAMS_VERSION" quick install_streams streams_alike 2400

install_streams() {
	apt_need javac default-jdk-headless
	apt_need mvn maven
	once "java/streams-$STREAMS_VERSION" java_jars "$ROOT/test/compat/recorder/pom.xml"
	rm -rf "$CACHE/java-program-streams"
	javac -nowarn -d "$CACHE/java-program-streams" -cp "$CACHE/java/streams-$STREAMS_VERSION/*" "$COMPAT"/streams/java/*.java
	mkdir -p "$CACHE/go"
	(cd "$ROOT" && CGO_ENABLED=0 go build -o "$CACHE/go/streams" ./test/compat/streams)
}

streams_alike() {
	TMPDIR=$WORK "$CACHE/go/streams" -broker "$BOOTSTRAP" -java "$CACHE/java-program-streams:$CACHE/java/streams-$STREAMS_VERSION/*" \
		-seed "${SEED:-0}" -topologies "$(quick 6 37)" -only "${ONLY:-}" -report "${REPORT:-$WORK/report}"
}
