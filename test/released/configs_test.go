package released

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// configScopes holds, for each place where a key can be set, the keys and the code that accepts a value.
var configScopes = map[string]struct {
	keys  []*config.Key
	check func(key, value string) error
}{
	"start": {config.BrokerKeys(), func(key, value string) error {
		_, err := config.Static{key: value}.Check()
		return err
	}},
	"all-brokers": {config.BrokerKeys(), func(key, value string) error { return config.CheckBrokerChange(key, value, false) }},
	"one-broker":  {config.BrokerKeys(), func(key, value string) error { return config.CheckBrokerChange(key, value, true) }},
	"topic":       {config.TopicKeys(), config.CheckTopicChange},
	"group":       {config.GroupKeys(), func(key, value string) error { return config.CheckGroupChange(key, value, config.Layers{}) }},
}

// An entry is a scope, a key, and a value that the key accepts there. The values are the default and the edges of what
// is valid, so the test also fails if a range shrinks.
func TestConfigsAreKept(t *testing.T) {
	t.Parallel()
	var found []string
	for name, scope := range configScopes {
		for _, k := range scope.keys {
			for _, value := range edgeValues(k) {
				if scope.check(k.Name, value) == nil {
					found = append(found, fmt.Sprintf("%s %s=%s", name, k.Name, value))
				}
			}
		}
	}
	keep(t, "configs.txt", found, func(entry string) bool {
		name, setting, _ := strings.Cut(entry, " ")
		key, value, _ := strings.Cut(setting, "=")
		// Running brokers accept keys that they do not know, so those need a check of their own.
		return configScopes[name].check(key, value) == nil && (!strings.Contains(name, "broker") || config.BrokerKey(key) != nil)
	})
}

func edgeValues(k *config.Key) []string {
	switch {
	case k.Type == config.Boolean:
		return []string{"true", "false"}
	case k.Valid == "replicas":
		return []string{"*", "0:1"}
	case k.Valid != "-":
		edges := strings.FieldsFunc(strings.ReplaceAll(k.Valid, "..", "|"), func(r rune) bool { return r == '|' || r == '~' })
		return append(edges, k.Default)
	case k.Type >= config.Int && k.Type <= config.Double:
		return []string{"-1", "0", k.Default}
	}
	return []string{k.Default}
}
