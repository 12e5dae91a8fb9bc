package tabletopic

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// MapOption gives the tables of an SQL database their topics.
	MapOption    = "topic.table.map"
	sharedOption = "topic.shared.list"
)

// Options returns MapOption and SharedOption. table is a name for the example.
func Options(group, table string) []connect.Option {
	return []connect.Option{{
		Name: MapOption, Importance: "LOW", Group: group, Check: checkMap,
		Doc: `Other topics for some tables, such as {"` + table + `": "orders"}. A table's earlier records stay in its old topic.`,
	}, SharedOption(group)}
}

// SharedOption returns the option that allows collisions.
func SharedOption(group string) connect.Option {
	return connect.Option{
		Name: sharedOption, Type: connect.ListOption, Importance: "LOW", Group: group, Check: checkShared,
		Doc: "Regular expressions for the topics that several tables may share because their names give the same topic.",
	}
}

func parseMap(text string) (topics map[string]string, err error) {
	if strings.TrimSpace(text) != "" {
		err = json.Unmarshal([]byte(text), &topics)
	}
	return topics, err
}

func checkMap(text string) error {
	topics, err := parseMap(text)
	if err != nil {
		return fmt.Errorf(`use an object such as {"public.orders": "orders"}: %w`, err)
	}
	for _, table := range slices.Sorted(maps.Keys(topics)) {
		if err := kafka.CheckTopicName(topics[table]); err != nil {
			return fmt.Errorf("the topic for %s: %w", table, err)
		}
	}
	return nil
}

// Map returns the topics that MapOption has, by table.
func Map(config connect.Config) map[string]string {
	topics, _ := parseMap(config[MapOption]) // checkMap has accepted it
	return topics
}

// WarnOfUnused warns of the entries of MapOption that name none of the source's tables.
func (s *Set) WarnOfUnused(isTable func(name string) bool) {
	if unused := slices.DeleteFunc(slices.Sorted(maps.Keys(Map(s.Config))), isTable); len(unused) > 0 {
		s.Host.Warn(fmt.Sprintf("%s names no table that it reads in %.500s; correct or remove that, "+
			"or restart the task once the table exists", MapOption, strings.Join(unused, ", ")))
	}
}

func checkShared(text string) error {
	for _, expression := range (connect.Config{"": text}).List("") {
		if _, err := regexp.Compile(expression); err != nil {
			return err
		}
	}
	return nil
}

// IsShared reports whether the user lets several tables share a topic.
func IsShared(config connect.Config, topic string) bool {
	return slices.ContainsFunc(config.List(sharedOption), func(expression string) bool {
		matches, _ := regexp.MatchString("^(?:"+expression+")$", topic) // checkShared has accepted it
		return matches
	})
}

// SharedSetting returns the setting that also lets tables share these topics, as a word for a shell.
func SharedSetting(config connect.Config, topics ...string) string {
	return "'" + sharedOption + "=" + strings.Join(append(config.List(sharedOption), topics...), ",") + "'"
}

// mapSetting returns the setting that adds to a map, as a word for a shell. It keeps the present entries in their order, which
// matters for MongoDB. Of two entries for a table, the later one counts.
func mapSetting(config connect.Config, option string, more map[string]string) string {
	added, _ := json.Marshal(more) // strings cannot fail
	text := string(added)
	if present := strings.TrimSpace(config[option]); strings.Contains(present, ":") {
		text = strings.TrimSuffix(present, "}") + "," + text[1:]
	}
	return "'" + option + "=" + strings.ReplaceAll(text, "'", `\u0027`) + "'"
}
