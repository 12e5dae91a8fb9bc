package httpsink

import "github.com/gregorhq/gregor/connect"

const (
	retries = "Gregor retries temporary errors until they end"
	proxy   = "Gregor takes its proxy from HTTPS_PROXY and HTTP_PROXY"
	trust   = "Gregor verifies every server with the machine's CA certificates, or with those in SSL_CERT_FILE"
)

// aivenOthers are the remaining options of Aiven's connector.
var aivenOthers = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: retries, Names: []string{"max.retries", "retry.backoff.ms", "kafka.retry.backoff.ms", "max.outstanding.records"}},
	{Treatment: connect.Refused, Reason: proxy, Names: []string{"http.proxy.host", "http.proxy.port=-1"}},
	{Treatment: connect.Refused, Reason: trust, Names: []string{"http.ssl.trust.all.certs=false", "http.ssl.truststore.*"}},
	{Treatment: connect.Refused, Reason: "Gregor writes decimals as JSON numbers", Names: []string{"decimal.format=NUMERIC"}},
	{Treatment: connect.Refused, Reason: "Gregor asks for tokens with the standard client credentials grant", Names: []string{
		"oauth2.grant.type=client_credentials", "oauth2.request.grant.type.property=grant_type",
		"oauth2.request.client.id.property=client_id", "oauth2.request.client.secret.property=client_secret",
	}},
}

// confluentOthers are the remaining options of Confluent's connector.
var confluentOthers = []connect.OtherOptions{
	{Treatment: connect.Protective, Reason: "Gregor does not edit request bodies; mask or remove fields with a transformation", Names: []string{"regex.patterns"}},
	{Treatment: connect.Harmless, Reason: retries, Names: []string{"max.retries", "retry.backoff.ms", "retry.backoff.policy"}},
	{Treatment: connect.Harmless, Reason: "http.request.timeout.ms limits the whole request", Names: []string{"http.connect.timeout.ms"}},
	{Treatment: connect.Harmless, Reason: "Gregor needs no license", Names: []string{"confluent.license", "confluent.topic", "confluent.topic.*"}},
	{Treatment: connect.Harmless, Reason: "Gregor negotiates TLS 1.2 or later with secure ciphers", Names: []string{
		"https.ssl.protocol", "https.ssl.enabled.protocols", "https.ssl.cipher.suites", "https.ssl.provider", "https.ssl.secure.random.implementation",
		"https.ssl.keymanager.algorithm", "https.ssl.trustmanager.algorithm", "https.ssl.keystore.type", "https.ssl.truststore.type",
	}},
	// The original needs reporter topics, so most configurations name them. They do not change what the server receives,
	// but a user may wait for their records. Their names are therefore not listed, which gives each a warning.
	{Treatment: connect.Harmless, Reason: "Gregor does not write responses to topics, and warns if the configuration names such a topic", Names: []string{
		"reporter.bootstrap.servers", "reporter.*.topic.replication.factor", "reporter.*.topic.partitions", "reporter.*.format*", "reporter.producer.*", "reporter.admin.*",
		"report.errors.as", "report.only.status.code.to.success.topic",
	}},
	{Treatment: connect.Harmless, Reason: "it only applies together with an option that Gregor rejects", Names: []string{
		"regex.replacements", "regex.separator", "oauth2.client.header.separator", "oauth2.jwt.claimset", "oauth2.jwt.keystore.*",
	}},
	{Treatment: connect.Refused, Reason: "Gregor sends strings and bytes as they are, and everything else as JSON", Names: []string{"request.body.format=string|json"}},
	{Treatment: connect.Refused, Reason: "Gregor retries the statuses that are temporary, and rejects the record after other 4xx statuses", Names: []string{"retry.on.status.codes=400-"}},
	{Treatment: connect.Refused, Reason: "a request contains the records of one partition", Names: []string{"batch.key.pattern=${topic}"}},
	{Treatment: connect.Refused, Reason: "Gregor reads all headers from the option headers, which can refer to a secret in a config provider", Names: []string{"sensitive.headers"}},
	{Treatment: connect.Refused, Reason: "Gregor asks for tokens with a client id and a secret only", Names: []string{"oauth2.jwt.enabled=false", "oauth2.client.headers"}},
	{Treatment: connect.Refused, Reason: proxy, Names: []string{"http.proxy.host", "http.proxy.port=0", "http.proxy.user", "http.proxy.password"}},
	{Treatment: connect.Refused, Reason: trust, Names: []string{
		"https.host.verifier.enabled=true", "https.ssl.endpoint.identification.algorithm=https", "https.ssl.truststore*",
	}},
	{Treatment: connect.Refused, Reason: "this connector presents no client certificate", Names: []string{"https.ssl.keystore*", "https.ssl.key.password", "https.ssl.engine.factory.class"}},
}
