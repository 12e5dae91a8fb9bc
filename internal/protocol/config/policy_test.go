package config

import (
	"strings"
	"testing"
)

func TestInvalidPolicyIsRefused(t *testing.T) {
	for _, setting := range []string{"names=(", "names=a)|(b", "partitions=5", "partitions=9..1", "partitions=..0", "replicas=..", "name=a",
		"configs=retention.ms=..8MiB", "configs=retention.bytes=..7d", "configs=retention.ms=..-1ms", "configs=retention.ms=..1.5ms",
		"configs=retention.ms=..1M", "configs=retention.bytes=..8M", "configs=retention.bytes=..0.1KiB", "configs=retention.ms=2d..1d",
		"configs=retention.ms=1...5d", "partitions=..1kB", "message=a\nb", "message=" + strings.Repeat("a", maxPolicyMessage+1),
		"configs=retention=1..", "configs=cleanup.policy=1..", "configs=segment.ms=1..,segment.ms=2.."} {
		key, value, _ := strings.Cut("topic.policy."+setting, "=")
		if CheckBrokerChange(key, value, false) == nil {
			t.Errorf("%s is accepted", setting)
		}
	}
}

func TestPolicyJudgesOnlyChangedValues(t *testing.T) {
	for _, test := range []struct {
		rule, key, before, after string
		isAllowed                bool
	}{
		{"retention.ms=..100", "retention.ms", "5", "100", true},
		{"retention.ms=..100", "retention.ms", "5", "-1", false},
		{"retention.ms=100..", "retention.ms", "5", "-1", true},
		{"retention.ms=..100", "retention.ms", "500", " 500", true},
		{"retention.ms=..100", "segment.ms", "5", "6", true},
		{"retention.bytes=..100", "retention.bytes", "5", "-7", false},
		{"local.retention.ms=..100", "retention.ms", "5", "500", false},
		{"min.cleanable.dirty.ratio=0.1..0.5", "min.cleanable.dirty.ratio", "0.5", "0.05", false},
	} {
		with := func(value string) Values { return Layers{Topic: Static{test.key: value}.Layer()}.TopicString }
		policy := ReadPolicy(Layers{DefaultBroker: Static{policyConfigs: test.rule}.Layer()}.String)
		if err := policy.CheckChange(with(test.before), with(test.after)); (err == nil) != test.isAllowed {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func TestBoundsTakeUnits(t *testing.T) {
	for given, want := range map[string]string{
		"retention.ms=1h..7d, max.message.bytes=..8MiB": "retention.ms=3600000..604800000,max.message.bytes=..8388608",
		"retention.ms=0.7d..1d12h":                      "retention.ms=60480000..129600000",
		"retention.bytes=1.1 MB..-1":                    "retention.bytes=1100000..-1",
		"retention.bytes=1e3..":                         "retention.bytes=1e3..",
	} {
		err := CheckBrokerChange(policyConfigs, given, false)
		if got := BrokerKey(policyConfigs).Canonical(given); got != want || err != nil {
			t.Errorf("%s: got %s, %v", given, got, err)
		}
	}
}

func TestEachRefusalSaysWhatToDo(t *testing.T) {
	rules := Static{policyNames: "[a-z]+", policyPartitions: "..1", policyReplicas: "..1", policyConfigs: "retention.ms=..1",
		PolicyMessage: "Ask 100% of us."}
	p, defaults := ReadPolicy(Layers{DefaultBroker: rules.Layer()}.String), Layers{}.TopicString
	heartbeats := p.CheckTopic("__debezium-heartbeat.a", 2, 2, defaults) // only topic.policy.exempt exempts them
	for _, err := range []error{heartbeats, p.CheckPartitions(2), p.CheckReplicas(2), p.CheckChange(nil, defaults)} {
		if err == nil || strings.Count(err.Error(), policyExempt+". Ask 100% of us.") != 1 {
			t.Errorf("got %v", err)
		}
	}
}
