# Tests for kafkajs. test/compat/SKIPPED.md explains why they do not use its own zstd codec.

case_add kafkajs kafkajs 2.2.4 quick install_kafkajs kafkajs 120
case_add kafkajs-secure kafkajs 2.2.4 full install_kafkajs kafkajs_secure

kafkajs_dir() { echo "$CACHE/node/kafkajs-$(md5sum <"$COMPAT/kafkajs/package.json" | cut -c-8)"; }
install_kafkajs() {
	apt_need node nodejs
	apt_need npm npm
	once "node/kafkajs-$(md5sum <"$COMPAT/kafkajs/package.json" | cut -c-8)" kafkajs_packages
}
kafkajs_packages() { # DIR
	cp "$COMPAT/kafkajs/package.json" "$1"
	(cd "$1" && npm install --no-audit --no-fund --loglevel=error)
}
kafkajs() { kafkajs_program scenario "$BOOTSTRAP"; }
kafkajs_secure() { secure KafkaJSSASLAuthenticationError "unable to verify the first certificate" TOPIC_AUTHORIZATION_FAILED kafkajs_program secure; }
kafkajs_program() { # NAME ARGUMENT
	local dir
	dir=$(kafkajs_dir)
	cp "$COMPAT/kafkajs/$1.js" "$dir"
	KAFKAJS_NO_PARTITIONER_WARNING=1 node "$dir/$1.js" "$2"
}
