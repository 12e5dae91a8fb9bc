package command

import "maps"

// synonyms has the commands that users of Kafka's tools and of other Kafka CLIs try, each with Gregor's command for that job.
// They only lead to a suggestion, so that each job keeps one name.
var synonyms = map[string]string{
	"broker":                 "cluster describe",
	"brokers":                "cluster describe",
	"cluster decommission":   "cluster drain",
	"cluster health":         "status",
	"cluster info":           "cluster describe",
	"cluster reassign":       "partition move",
	"cluster rebalance":      "cluster spread",
	"config alter":           "config set",
	"config describe":        "config get",
	"console-consumer":       "consume",
	"console-producer":       "produce",
	"consumer-groups":        "group",
	"acl add":                "user allow",
	"acl create":             "user allow",
	"acl delete":             "user revoke",
	"acl remove":             "user revoke",
	"decommission":           "cluster drain",
	"delete-records":         "topic trim",
	"dump-log":               "dump",
	"group lag":              "group list --lag",
	"group offsets":          "group describe",
	"group reset-offsets":    "group reset",
	"group seek":             "group reset",
	"lag":                    "group list --lag",
	"leader-election":        "partition elect",
	"partition reassign":     "partition move",
	"partition reassignment": "partition moves",
	"partition rebalance":    "cluster spread",
	"reassign-partitions":    "partition move",
	"rebalance":              "cluster spread",
	"topic add-partitions":   "topic alter --partitions",
	"topic config":           "config get --topic",
	"topic consume":          "consume",
	"topic delete-records":   "topic trim",
	"topic produce":          "produce",
	"topic purge":            "topic trim",
	"topic truncate":         "topic trim",
	"transactions":           "txn",
}

// Synonyms returns a copy of the commands that get a suggestion, each with the suggested one. Both lack the program's name.
func Synonyms() map[string]string { return maps.Clone(synonyms) }
