package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// readings lists, for each command that reads from a cluster, the arguments with which
// TestReadingCommandsSayWhatTheyCouldNotCheck runs it. startGuarded creates what they name.
var readings = map[string][]string{
	"acl list":          {""},
	"backup status":     {""},
	"backup verify":     {""},
	"cluster describe":  {""},
	"cluster limits":    {""},
	"cluster spread":    {"--dry-run"},
	"cluster what-if":   {"--lose 0"},
	"config get":        {"--topic u --changed", "--broker 0 num.partitions"},
	"connector list":    {""},
	"connector offsets": {"copy"},
	"connector status":  {"copy"},
	"consume":           {"u --exit-at-end"},
	"doctor":            {""},
	"export":            {""},
	"group describe":    {"readers"},
	"group list":        {"", "--lag"},
	"health":            {""},
	"link status":       {""},
	"partition list":    {"", "--unhealthy"},
	"partition moves":   {""},
	"partition repair":  {""},
	"quota list":        {""},
	"role list":         {""},
	"role show":         {"monitor"},
	"schema check":      {"u-value SCHEMA"},
	"schema level":      {""},
	"schema list":       {""},
	"schema show":       {"u-value"},
	"status":            {""},
	"streams describe":  {"readers"},
	"topic adopt":       {""},
	"topic describe":    {"u"},
	"topic list":        {""},
	"txn describe":      {"open"},
	"txn hanging":       {"u --quiet 0s"},
	"txn list":          {""},
	"user list":         {""},
	"user needs":        {"admin"},
	"user why":          {"consumer read u"},
}

// otherCommands lists all other commands, under the reason for which they are not among the readings.
var otherCommands = map[string][]string{
	"changes the cluster": {
		"apply", "cluster rotate-authority",
		"backup adopt", "backup forget", "backup now", "backup resume", "backup start", "backup stop",
		"bench consume", "bench latency", "bench produce",
		"cluster add", "cluster drain", "cluster invite", "cluster maintenance", "cluster remove", "cluster secure", "cluster shrink",
		"cluster undrain",
		"config set", "config unset",
		"connector create", "connector delete", "connector pause", "connector restart", "connector resume",
		"connector set", "connector snapshot", "connector stop",
		"group delete", "group redrive", "group reset",
		"link create", "link delete", "link failover", "link pause", "link promote", "link resume", "link update",
		"partition cancel", "partition elect", "partition move", "partition release",
		"produce", "quota delete", "quota set", "restore",
		"role add", "role allow", "role create", "role delete", "role remove", "role revoke",
		"schema delete", "schema register", "streams reset", "streams undo",
		"topic alter", "topic create", "topic delete", "topic erase", "topic trim", "trash empty", "trash restore", "txn abort",
		"user allow", "user create", "user delete", "user deny", "user import", "user limit", "user revoke",
	},
	"starts a job on a node, which refuses it as a whole":            {"connector check", "connector verify", "link verify"},
	"writes an archive with the findings of doctor":                  {"support"},
	"measures, so that no two answers agree; its own tests deny it":  {"top", "flow"},
	"lists ids, which differ; TestTrashFollowsPermissions denies it": {"trash list"},
	"needs no permission, and answers each user differently":         {"user whoami"},
	"runs a script; TestSQLNeedsOnlyReadOnTheTopic denies it":        {"sql"},
	"runs a server": {"connect", "console", "registry", "start"},
	"needs no cluster": {
		"cluster recover", "completion bash", "completion fish", "completion powershell", "completion zsh",
		"context create", "context delete", "context list", "context use",
		"dump", "generate alerts", "generate grafana", "generate man", "version",
	},
}

func TestEveryCommandIsClassified(t *testing.T) {
	t.Parallel()
	listed := map[string]bool{}
	for name := range readings {
		listed[name] = true
	}
	for _, names := range otherCommands {
		for _, name := range names {
			listed[name] = true
		}
	}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "gregor ")
		if !c.HasSubCommands() && !listed[name] {
			t.Errorf("add %q to readings if it shows anything about a cluster, and otherwise to otherCommands", name)
		}
		delete(listed, name)
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(Root(testConnectors))
	for name := range listed {
		t.Errorf("there is no command %q", name)
	}
}
