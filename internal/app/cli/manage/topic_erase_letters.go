package manage

// A dead letter has the key of its record, so the erasure of a key in a dead letter topic removes it. But several topics can share a
// dead letter topic, and the key 7 of one is not the key 7 of another. So the command reads the letters first.

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// topicKey is a key in one topic.
type topicKey struct {
	topic string
	key   []byte
}

// letterSearch finds the dead letters of some keys of a topic.
type letterSearch struct {
	*command.Session
	origin string
	keys   [][]byte

	erasable  []topicKey // only the origin has letters with the key there
	shared    []string   // phrases for the letters whose key other records have too
	unchecked []string   // phrases for what could not be searched
}

func findDeadLetters(s *command.Session, origin string, keys [][]byte) *letterSearch {
	l := &letterSearch{Session: s, origin: origin, keys: keys}
	places := l.places()
	for _, topic := range slices.Sorted(maps.Keys(places)) {
		if err := l.search(topic, places[topic]); err != nil && !isMissing(err) {
			l.unchecked = append(l.unchecked, fmt.Sprintf("the dead letters in topic %s: %s", topic, admin.Reason(err)))
		}
	}
	return l
}

// unnamed says whose the records of a dead letter topic are if their headers do not say it. Only sinks write such letters.
type unnamed struct{ ofOrigin, ofOthers bool }

// places returns the topics that may have dead letters of the origin: those to which brokers may write, and those of connectors.
func (l *letterSearch) places() map[string]unnamed {
	ctx, cancel := context.WithTimeout(l.Ctx, l.Flags.Timeout)
	defer cancel()
	places := map[string]unnamed{}
	topics, err := l.Admin.Topics(ctx)
	var resources []admin.Resource
	for _, t := range topics {
		if t.Name != l.origin && !kafka.IsOwnLetterTopic(t.Name) {
			resources = append(resources, admin.TopicResource(t.Name))
		}
	}
	acceptsLetters := func(c admin.Config) bool {
		return c.Key == config.AcceptsDeadLetters && c.Value != nil && *c.Value == "true"
	}
	var denied error
	err = errors.Join(err, l.Admin.EachConfigs(ctx, resources, func(r admin.Resource, configs []admin.Config, err error) {
		if err != nil {
			denied = err
		} else if slices.ContainsFunc(configs, acceptsLetters) {
			places[r.Name()] = unnamed{}
		}
	}, config.AcceptsDeadLetters))
	if err = errors.Join(err, denied); err != nil {
		l.unchecked = append(l.unchecked, "the dead letters of share groups and of schema validation: "+admin.Reason(err))
	}
	connectors, err := l.Admin.Groups.Connectors(ctx)
	hasConnectors := slices.ContainsFunc(topics, func(t admin.Topic) bool { return t.Name == monitor.ConnectorsTopic })
	if isDenied := err != nil && err != admin.ErrConnectorsUnknown; isDenied || err != nil && hasConnectors {
		l.unchecked = append(l.unchecked, "the dead letters of sinks and queries: "+admin.Reason(err))
	}
	l.addConnectors(places, connectors)
	delete(places, l.origin)
	return places
}

func (l *letterSearch) addConnectors(places map[string]unnamed, connectors []diagnose.Connector) {
	sinks := map[string]unnamed{}
	for _, c := range connectors {
		if reads := c.Reads(); reads != nil {
			u := sinks[c.DeadLetters]
			u.ofOrigin = u.ofOrigin || reads(l.origin)
			u.ofOthers = u.ofOthers || !slices.Equal(c.Topics, []string{l.origin})
			sinks[c.DeadLetters] = u
		}
	}
	for _, c := range connectors {
		isReader := c.Query != nil && slices.Contains(c.Query.Inputs, l.origin) || sinks[c.DeadLetters].ofOrigin
		if isReader && c.DeadLetters != "" {
			places[c.DeadLetters] = sinks[c.DeadLetters]
		}
	}
}

// search reads a dead letter topic.
func (l *letterSearch) search(topic string, u unnamed) error {
	own, foreign := map[int]bool{}, map[int]bool{} // by the index of the key
	err := l.scan(topic, func(r *browse.Record) error {
		i := slices.IndexFunc(l.keys, func(key []byte) bool { return r.Key != nil && bytes.Equal(key, r.Key) })
		if i < 0 {
			return nil
		}
		switch origin := r.Origin(); {
		case origin == nil && r.Value == nil: // the tombstone of an erasure
		case origin == nil:
			own[i] = own[i] || u.ofOrigin
			foreign[i] = foreign[i] || u.ofOthers || !u.ofOrigin
		case string(origin) == l.origin:
			own[i] = true
		default:
			foreign[i] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i, key := range l.keys {
		if own[i] && foreign[i] {
			remedy := diagnose.CommandFor("topic erase", topic, "--key-base64", base64.StdEncoding.EncodeToString(key))
			l.shared = append(l.shared, fmt.Sprintf("the dead letters in topic %s, where records of other topics may have the same key; "+
				"to erase all of them, run: %s", topic, remedy))
		} else if own[i] {
			l.erasable = append(l.erasable, topicKey{topic, key})
		}
	}
	return nil
}

func (l *letterSearch) scan(name string, visit func(*browse.Record) error) error {
	ctx, cancel := context.WithTimeout(l.Ctx, l.Flags.Timeout)
	defer cancel()
	topics, err := l.Admin.Topics(ctx, name)
	if err != nil {
		return err
	}
	partitions, err := browse.ChoosePartitions(topics[0], nil)
	if err != nil {
		return err
	}
	ranges, err := l.Admin.Ranges(ctx, partitions, admin.Position{Kind: admin.Earliest}, &admin.Position{Kind: admin.Latest}, false)
	if err != nil {
		return err
	}
	source := browse.NewSource(l.Client, topics[0], l.Flags.Timeout)
	for _, r := range ranges {
		if err := source.Scan(l.Ctx, r.Partition, r.From, r.To, visit); err != nil {
			return err
		}
	}
	return nil
}

// topics returns the topics of the erasable letters.
func (l *letterSearch) topics() (names []string) {
	for _, e := range l.erasable {
		names = append(names, e.topic)
	}
	return slices.Compact(names)
}
