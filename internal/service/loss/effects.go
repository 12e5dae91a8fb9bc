package loss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	cleanupPolicy   = "cleanup.policy"
	retentionMs     = "retention.ms"
	retentionBytes  = "retention.bytes"
	uncleanElection = "unclean.leader.election.enable"
)

// fromArrival is a key that Values have while retention.ms is the built-in default, which counts from the arrival of records.
const fromArrival = "retention from arrival"

// cleanupLimits are, by policy, the configs that remove more records when they are lowered.
var cleanupLimits = map[string][]string{
	"delete":  {retentionMs, retentionBytes},
	"compact": {"min.compaction.lag.ms", "delete.retention.ms"},
}

// Keys are the topic configs that decide which records stay.
var Keys = slices.Concat([]string{cleanupPolicy, config.Tiered, uncleanElection}, cleanupLimits["delete"], cleanupLimits["compact"])

// Values holds configs by their keys.
type Values = map[string]*string

func text(v Values, key string) string { return *cmp.Or(v[key], new("")) }

// Effect is one way in which a topic loses records when its configs change.
type Effect struct {
	Key   string // the config that causes it
	Limit int64  // its new value, if it is a limit
	Text  string // a clause
	// OnlyBackfill is set if the limit is no lower, but now counts from timestamps. Records that arrived in time are safe.
	OnlyBackfill bool
}

// Effects says how a topic loses records when its effective configs change.
func Effects(before, after Values) (found []Effect) {
	for _, policy := range config.SplitList(text(after, cleanupPolicy)) {
		isNew := !strings.Contains(text(before, cleanupPolicy), policy)
		if isNew && policy == "compact" {
			found = append(found, Effect{Key: cleanupPolicy, Text: "compaction keeps only the last record of each key"})
			continue
		}
		for _, key := range cleanupLimits[policy] {
			old, _ := strconv.ParseInt(text(before, key), 10, 64)
			limit, err := strconv.ParseInt(text(after, key), 10, 64)
			tighter := isNew || old < 0 || limit < old
			countsEarlier := key == retentionMs && before[fromArrival] != nil && after[fromArrival] == nil
			if err == nil && limit >= 0 && (tighter || countsEarlier) {
				found = append(found, Effect{key, limit, fmt.Sprintf("%s=%d removes records that are kept now", key, limit), !tighter})
			}
		}
	}
	if text(before, config.Tiered) == "true" && text(after, config.Tiered) != "true" {
		found = append(found, Effect{Key: config.Tiered, Text: "the records in the bucket are deleted"})
	}
	if text(before, uncleanElection) != "true" && text(after, uncleanElection) == "true" {
		found = append(found, Effect{Key: uncleanElection, Text: "a replica that lacks records can become the leader"})
	}
	return found
}

// Override returns the effective Keys of a topic with its own configs.
func Override(inherited, own Values) Values {
	effective := Values{}
	maps.Copy(effective, inherited)
	for _, key := range Keys {
		if text := own[key]; text != nil {
			effective[key] = new(config.TopicKey(key).Canonical(*text))
		}
	}
	if own[retentionMs] != nil {
		delete(effective, fromArrival)
	}
	return effective
}

// ChangesDefault reports whether a change to a broker is to the default of one of the Keys.
func ChangesDefault(c admin.ConfigChange) bool {
	for _, key := range Keys {
		for _, synonym := range config.TopicKey(key).Synonyms {
			if synonym.Name == c.Key {
				return true
			}
		}
	}
	return false
}
