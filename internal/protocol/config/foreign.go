package config

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A company's server.properties is older than its Kafka, which accepts any key. This file knows the keys in such files that are
// no misspellings, and the keys that mean something else here.

// retired has the broker keys that Kafka has removed, with the key that has taken each one's place, if any.
var retired = map[string]string{
	"advertised.host.name":                    "advertised.listeners",
	"advertised.port":                         "advertised.listeners",
	"auto.include.jmx.reporter":               "",
	"broker.id.generation.enable":             "",
	"control.plane.listener.name":             "inter.broker.listener.name",
	"controlled.shutdown.max.retries":         "",
	"controlled.shutdown.retry.backoff.ms":    "",
	"controller.message.queue.size":           "",
	"group.coordinator.new.enable":            "",
	"host.name":                               "listeners",
	"inter.broker.protocol.version":           "",
	"leader.imbalance.per.broker.percentage":  "",
	"log.cleanup.interval.mins":               "log.retention.check.interval.ms",
	"log.message.downconversion.enable":       "",
	"log.message.format.version":              "",
	"log.message.timestamp.difference.max.ms": "log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"metrics.jmx.blacklist":                   "",
	"metrics.jmx.whitelist":                   "",
	"offsets.commit.required.acks":            "",
	"port":                                    "listeners",
	"quota.consumer.default":                  `"gregor quota set"`,
	"quota.producer.default":                  `"gregor quota set"`,
	"replica.lag.max.messages":                "replica.lag.time.max.ms",
	"reserved.broker.max.id":                  "",
}

// addOnPrefixes begin the keys of the reporters and services that distributions load into Kafka. None protects a broker.
var addOnPrefixes = []string{"cruise.control.", "external.kafka.metrics.", "kafka.csv.metrics.", "kafka.ganglia.", "kafka.http.metrics.",
	"kafka.rest.", "kafka.timeline.metrics.", "metrics.jmx.", "password.encoder.", "prometheus.metrics.reporter."}

// checkForeign returns the notice or the error for a key that is not in the table.
func checkForeign(name, value string) (notice string, _ error) {
	successor, isRetired := retired[name]
	switch {
	case successor != "":
		return fmt.Sprintf("ignoring %s: Kafka has retired it; use %s", name, successor), nil
	case isRetired:
		return fmt.Sprintf("ignoring %s: Kafka has retired it", name), nil
	case name == "delegation.token.master.key":
		return "", errors.New(name + " is retired: rename it to delegation.token.secret.key")
	case name == "enable.fips" && strings.EqualFold(strings.TrimSpace(value), "true") && !fips140.Enabled():
		return "", errors.New(name + " needs Go's FIPS 140 mode: start the node with the variable GODEBUG=fips140=on")
	case name == "enable.fips":
		return name + " has no effect of its own: GODEBUG=fips140=on decides, and Gregor has no certification", nil
	case prefixed(name) || slices.ContainsFunc(addOnPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }):
		return fmt.Sprintf("ignoring %s: Gregor does not use it", name), nil
	case NearestKey(name, brokerKeys) == "":
		return "", fmt.Errorf("%w: if it belongs to a plugin of Kafka, remove the setting", UnknownKey(name, nil))
	}
	return "", UnknownKey(name, brokerKeys)
}

// OtherMeanings returns a notice for each setting that does not do all that it does in Kafka.
func (s Static) OtherMeanings() (notices []string) {
	const lag, evict, window = "replica.lag.time.max.ms", "replica.slow.evict.ms", "quota.window.size.seconds"
	l := Layers{Static: s.Layer()}
	if l.Int(lag) > (Layers{}).Int(lag) && !l.IsSet(evict) {
		notices = append(notices, fmt.Sprintf("despite %s, a lone slow follower leaves the ISR after %d ms: to wait as Kafka does, set %s=%d",
			lag, l.Int(evict), evict, l.Int(lag)))
	}
	if l.Int(window) != (Layers{}).Int(window) {
		notices = append(notices, window+" is the whole burst that a quota allows: Kafka allows ten such windows")
	}
	if roles := l.List("process.roles"); len(roles) > 0 && !slices.Contains(roles, "broker") {
		notices = append(notices, `despite process.roles, this node is a broker too: to keep replicas off it, run "gregor cluster drain"`)
	}
	return notices
}
