//go:build integration

package debezium_test

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// checkOptions asks Kafka Connect for the options of Debezium's connectors. Gregor must know each one, and accept its
// default.
func checkOptions(t *testing.T, url string) {
	for _, plugin := range append(mysql.Plugins(), postgres.Plugin()) {
		var options []struct {
			Name    string
			Default string `json:"default_value"`
		}
		if err := workertest.Call("GET", url+"/connector-plugins/"+plugin.Class+"/config", nil, &options); err != nil || len(options) < 100 {
			t.Fatalf("%s has %d options; error: %v", plugin.Class, len(options), err)
		}
		for _, option := range options {
			if slices.ContainsFunc(plugin.Options, func(o connect.Option) bool { return o.Name == option.Name }) || isWorkerOption(option.Name) {
				continue
			}
			known, accepted := find(plugin.Others, option.Name, option.Default)
			if known != 1 {
				t.Errorf("%s: Others has %s %d times", plugin.Class, option.Name, known)
			} else if !accepted {
				t.Errorf("%s: the default %s=%s is refused", plugin.Class, option.Name, option.Default)
			}
		}
	}
}

// isWorkerOption reports whether Kafka Connect itself defines an option.
func isWorkerOption(name string) bool {
	return slices.ContainsFunc(strings.Fields(`name connector.* tasks.* key.converter* value.converter* header.converter* config.action.reload transforms predicates
		errors.retry.* errors.tolerance errors.log.* topic.creation.groups exactly.once.support transaction.boundary* offsets.storage.topic`), func(pattern string) bool {
		found, _ := path.Match(pattern, name)
		return found
	})
}

// find returns how many entries match an option, and whether the last one accepts the value.
func find(others []connect.OtherOptions, name, value string) (count int, accepted bool) {
	for _, other := range others {
		for _, entry := range other.Names {
			pattern, values, _ := strings.Cut(entry, "=")
			if found, _ := path.Match(pattern, name); found {
				count++
				accepted = other.Treatment == connect.Harmless || other.Treatment == connect.Implemented || value == "" || slices.Contains(strings.Split(values, "|"), value)
			}
		}
	}
	return count, accepted
}
