package config

const (
	// OnInvalidRecord is the topic config that says what happens to a record that fails schema validation. With the
	// value DeadLetter, the record goes to a topic whose name is that of its own topic plus DeadLetterSuffix.
	OnInvalidRecord  = "schema.validation.on.error"
	DeadLetter       = "dead-letter"
	DeadLetterSuffix = ".dlq"

	// DeadLetterTopic is the group config that names the dead letter topic of a share group (KIP-1191). The name must
	// start with the value of the broker config DeadLetterPrefix.
	DeadLetterTopic  = "errors.deadletterqueue.topic.name"
	DeadLetterPrefix = "errors.deadletterqueue.topic.name.prefix"

	// AcceptsDeadLetters is the topic config that allows brokers to write dead letters to a topic. Without it,
	// permission to configure one topic or group would be enough to write to another topic.
	AcceptsDeadLetters = "errors.deadletterqueue.group.enable"
)
