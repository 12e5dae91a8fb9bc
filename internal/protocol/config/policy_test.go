package config

import (
	"strings"
	"testing"
)

func TestInvalidPolicyIsRefused(t *testing.T) {
	for _, setting := range []string{"names=(", "names=a)|(b", "partitions=5", "partitions=9..1", "partitions=..0", "replicas=..", "name=a",
		"configs=retention.ms=..7d", "configs=retention=1..", "configs=cleanup.policy=1..", "configs=segment.ms=1..,segment.ms=2.."} {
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
