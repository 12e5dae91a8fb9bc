package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxErasureTime is how long an erasure may take while all nodes are up.
const maxErasureTime = 10 * time.Minute

// keyIndex reports the key indexes that a leader cannot use yet.
func (s *Snapshot) keyIndex(n *Node) *Problem {
	if n.Health.Keys == nil || len(n.Health.Keys.Indexing) == 0 {
		return nil
	}
	p := s.problem("key_index_not_ready", Warning, Subject{"node", fmt.Sprint(n.ID)}, fmt.Sprintf("A key index on node %d is ", n.ID), "not ready", "")
	p.Cause = "Conditional appends and reads by key wait for " + sentence(n.Health.Keys.Indexing[0])
	for _, phrase := range n.Health.Keys.Indexing[1:] {
		p.fact("%s", sentence(phrase))
	}
	p.remedy(Remedy{Text: "The node builds the index from the log by itself. If it reports an error of a disk or the bucket, remove the cause."})
	return p
}

// misplacedKeys reports a topic whose index refuses to answer.
func (s *Snapshot) misplacedKeys(t *Topic) *Problem {
	reports := func(n Node) bool { return n.Health.Keys != nil && slices.Contains(n.Health.Keys.Misplaced, t.Name) }
	if !slices.ContainsFunc(s.Nodes, reports) {
		return nil
	}
	p := s.problem("keys_misplaced", Critical, Subject{"topic", t.Name}, t.Name+" ", "rejects reads by key and conditional appends", "")
	p.Cause = "Some of its records are not in the partition that Java's partitioner chooses for their key, so the index would miss them. " +
		"Their producer had another partitioner, or the topic had fewer partitions."
	p.remedy(Remedy{Text: "Create " + t.Name + "-by-key with " + config.KeyIndex + "=true, stop the producers, " +
		"copy the committed records, and use that topic.",
		Command: CommandFor("consume", t.Name, "-e", "--isolation", "committed", "--json") + " | " +
			CommandFor("produce", t.Name+"-by-key", "--json")})
	p.remedy(Remedy{Text: "Or turn the index off.", Command: Command("config", "unset", "--topic", t.Name, config.KeyIndex)})
	p.remedy(Remedy{Text: "Or accept that keys lack those records, and that some of them pass for new.",
		Command: CommandFor("topic alter", t.Name, "-c", config.IgnoreMisplaced+"=true")})
	return p
}

// historyAtRisk reports a topic with a key index that drops old records, although its own configs do not clearly ask for that.
func (s *Snapshot) historyAtRisk(t *Topic) *Problem {
	if !strings.EqualFold(strings.TrimSpace(t.Config[config.KeyIndex]), "true") {
		return nil
	}
	policy := t.Config["cleanup.policy"]
	deletes, compacts := strings.Contains(policy, "delete"), strings.Contains(policy, "compact")
	var causes, keep []string
	expires := false
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		value, known := t.Config[key]
		if !deletes || !known || strings.HasPrefix(value, "-") {
			continue
		}
		if slices.Contains(t.OwnConfigs, key) {
			expires = true
		} else {
			causes = append(causes, "It has the nodes' default of "+key+"="+value+", which deletes the oldest records of its keys.")
			keep = append(keep, "-c", key+"=-1")
		}
	}
	isTable := slices.Contains(t.OwnConfigs, "cleanup.policy") && (!deletes || expires)
	if compacts && !isTable {
		causes = append(causes, "With cleanup.policy="+policy+", it keeps only the last record of each key.")
		keep = append(keep, "-c", "cleanup.policy=delete")
	}
	if causes == nil {
		return nil
	}
	p := s.problem("key_history_at_risk", Warning, Subject{"topic", t.Name}, "The keys of "+t.Name+" ", "can lose their history", "")
	p.Cause = strings.Join(causes, " ")
	p.remedy(Remedy{Text: "Keep all records.", Command: CommandFor("topic alter", t.Name, keep...)})
	p.remedy(Remedy{Text: "If the loss is intended, set the retention, or cleanup.policy=compact, on the topic itself."})
	return p
}

// Erasures returns the state of the pending erasures, preferably from the controller's node, and the age of the oldest.
func (s *Snapshot) Erasures() (state wire.KeyHealth, age time.Duration) {
	for _, n := range s.Nodes {
		if h := n.Health.Keys; h != nil && h.Erasures > 0 && (state.Erasures == 0 || n.ID == s.Controller) {
			state, age = *h, max(s.Time.Add(n.ClockAhead).Sub(time.UnixMilli(h.ErasingSince)), 0)
		}
	}
	return state, age
}

// stuckErasure reports erasures that take long, or that cannot finish because a node is down.
func (s *Snapshot) stuckErasure() *Problem {
	state, age := s.Erasures()
	anyDown := len(s.nodesWhere((*Node).isDown)) > 0
	if state.Erasures == 0 || age < maxErasureTime && !anyDown {
		return nil
	}
	p := s.problem("erasure_stuck", Warning, Subject{"cluster", ""},
		Count(state.Erasures, "erasure")+Verb(state.Erasures, " is ", " are "), "not done", " after "+Duration(age))
	p.Since, p.Cause = s.Time.Add(-age), "Clients no longer get the records, but a disk or the bucket may still have them."
	for i, phrase := range state.Waiting {
		if i == 0 {
			p.Cause += " Waiting for: " + sentence(phrase)
		} else {
			p.fact("Also waiting for: %s", sentence(phrase))
		}
	}
	p.remedy(Remedy{Text: "Remove the cause. The erasure then continues by itself."})
	if anyDown {
		p.remedy(Remedy{Text: `If a node is lost for good, use "gregor cluster remove", and destroy its disks.`})
	}
	return p
}
