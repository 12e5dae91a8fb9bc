package debezium

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// signalOptions returns the options of package signal.
func signalOptions(container string) []connect.Option {
	const group = "Signals"
	return []connect.Option{
		{Name: "signal.enabled.channels", Default: "source", Check: checkChannels, Importance: "LOW", Group: group,
			Doc: "Where signals come from: a table (source), a topic (kafka), or both."},
		{Name: "signal.data.collection", Importance: "LOW", Group: group,
			Doc: "The table whose new rows are signals, in the form " + container + ".table. The filters cannot exclude it."},
		{Name: "signal.kafka.topic", Importance: "LOW", Group: group,
			Doc: "The topic with signals, in the worker's cluster. By default, it is topic.prefix followed by -signal."},
		{Name: "signal.kafka.groupId", Default: "kafka-signal", Importance: "LOW", Group: group,
			Doc: "The consumer group with which Debezium has read that topic. A new connector skips the signals before its offsets."},
	}
}

func channelsOf(list string) []string { return connect.Config{"": strings.ToLower(list)}.List("") }

func checkChannels(list string) error {
	for _, channel := range channelsOf(list) {
		if channel != "source" && channel != "kafka" {
			return fmt.Errorf("the channel %s is not supported; use source, kafka, or the command gregor connector snapshot", channel)
		}
	}
	return nil
}

// SignalTable returns the qualified name of the table with signals, or "".
func SignalTable(config connect.Config) string {
	if !slices.Contains(channelsOf(config["signal.enabled.channels"]), "source") {
		return ""
	}
	return strings.NewReplacer(`"`, "", "`", "").Replace(strings.TrimSpace(config["signal.data.collection"]))
}

// SignalTopic returns the topic with signals, or "".
func SignalTopic(config connect.Config) string {
	if !slices.Contains(channelsOf(config["signal.enabled.channels"]), "kafka") {
		return ""
	}
	return cmp.Or(strings.TrimSpace(config["signal.kafka.topic"]), config["topic.prefix"]+"-signal")
}

// checkSignalTable returns an error if a connector would never see the rows of its signal table.
func checkSignalTable(config connect.Config, container string) error {
	switch table := SignalTable(config); {
	case table == "":
	case !strings.Contains(table, "."):
		return fmt.Errorf("use the form %s.table", container)
	case strings.Contains(config["skipped.operations"], "c"):
		return fmt.Errorf("skipped.operations leaves out the inserts into %s; remove c from it, or send signals through a topic", table)
	}
	return nil
}
