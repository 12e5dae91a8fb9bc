package mqtt

import "github.com/gregorhq/gregor/connect"

// others are the remaining options of Confluent's connectors.
var others = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "Gregor needs no license", Names: []string{"confluent.license", "confluent.topic", "confluent.topic.*"}},
	{Treatment: connect.Harmless, Reason: "Gregor retries temporary errors until they end", Names: []string{"max.retry.time.ms"}},
	{Treatment: connect.Harmless, Reason: "Gregor stops reading from the server while its buffer is full", Names: []string{"records.buffer.queue.*"}},
	{Treatment: connect.Harmless, Reason: "the sink needs no session, because it resends unacknowledged records from Kafka", Names: []string{"mqtt.clean.session.enabled"}},
}
