package manage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/flow"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// unusedTopic is a topic as "topic list --unused" shows it.
type unusedTopic struct {
	topicSummary
	UnusedMs  int64      `json:"unused_ms"`
	LastWrite *time.Time `json:"last_write"` // nil if none is known
	LastRead  *time.Time `json:"last_read"`
}

// listUnused prints the topics that the cluster has watched for a period without seeing a use.
func listUnused(s *command.Session, topics []topicSummary, period time.Duration) error {
	uses, err := s.Admin.Nodes.TopicTimes(s.Ctx)
	if err != nil {
		return err
	}
	if len(uses.Missing) > 0 {
		m := uses.Missing[0]
		return fmt.Errorf("cannot tell which topics are unused without node %d: %s", m.Node, m.Reason)
	}
	list := []unusedTopic{}
	var undecided []time.Duration
	for _, t := range topics {
		use := uses.Topics[t.Topic]
		switch {
		case t.Internal || kafka.IsServiceTopic(t.Topic) || kafka.IsOwnLetterTopic(t.Topic):
		case use.Unused >= period:
			list = append(list, unusedTopic{t, use.Unused.Milliseconds(), knownTime(use.LastWrite), knownTime(use.LastRead)})
		case time.Since(use.LastWrite) > period && time.Since(use.LastRead) > period:
			undecided = append(undecided, use.Unused)
		}
	}
	var missing diagnose.NotChecked
	if n := len(undecided); n > 0 {
		why := "watched for only " + diagnose.Duration(slices.Max(undecided)) + diagnose.Verb(n, "", " or less")
		missing = append(missing, diagnose.Unchecked{What: diagnose.Count(n, "topic") + " without a known use", Why: why})
	}
	if list, err = withoutLiveState(s, list, uses, period); err != nil {
		missing = append(missing, diagnose.Unchecked{What: "the topics that may belong to a stream application", Why: err.Error()})
	}
	if list, err = withoutNeeded(s, list, period); err != nil {
		missing = append(missing, diagnose.Unchecked{What: "whether something depends on the idle topics", Why: err.Error()})
	}
	if err := noteUnchecked(s, len(list), missing); err != nil {
		return err
	}
	return s.PrintList(visible(s, "unused topics", len(list)), len(list), list, func() *command.Table {
		table := command.NewTable("TOPIC", "PARTITIONS", "REPLICATION", "UNUSED FOR", "LAST WRITE", "LAST READ")
		for _, t := range list {
			unused := diagnose.Duration(time.Duration(t.UnusedMs) * time.Millisecond)
			table.Add(t.Topic, t.Partitions, t.Replication, unused, lastUseText(t.LastWrite), lastUseText(t.LastRead))
		}
		return table
	})
}

// withoutLiveState removes the internal topics of the stream applications that may be in use. An application reads a
// changelog only to restore a store, and may not change the store for months.
func withoutLiveState(s *command.Session, list []unusedTopic, uses admin.Uses, period time.Duration) ([]unusedTopic, error) {
	looksInternal := func(t unusedTopic) bool { return streamsapp.LooksInternal(t.Topic) }
	if !slices.ContainsFunc(list, looksInternal) {
		return list, nil
	}
	groups, err := s.Admin.Groups.Lags(s.Ctx, "")
	why := ""
	if err != nil {
		why = admin.Reason(err)
	} else if !s.Admin.Administers(s.Ctx) {
		why = "you may not be allowed to see all groups"
	}
	if why != "" {
		return slices.DeleteFunc(list, looksInternal), errors.New(why)
	}
	mayBeUsed := func(o admin.GroupOffset) bool {
		use, exists := uses.Topics[o.Topic]
		return exists && use.Unused < period
	}
	live := map[string]bool{} // an application's id is its group
	for _, g := range groups {
		live[g.Group] = len(g.Members) > 0 || slices.ContainsFunc(g.Offsets, mayBeUsed)
	}
	return slices.DeleteFunc(list, func(t unusedTopic) bool {
		return slices.ContainsFunc(streamsapp.PossibleOwners(t.Topic), func(id string) bool { return live[id] })
	}), nil
}

// withoutNeeded removes the idle topics that something depends on, or that have delayed records. With an error, some of
// the remaining topics may be needed too.
func withoutNeeded(s *command.Session, list []unusedTopic, period time.Duration) ([]unusedTopic, error) {
	if len(list) == 0 {
		return list, nil
	}
	topics, err := s.Admin.Topics(s.Ctx)
	if err != nil {
		return list, err
	}
	byName := map[string]admin.Topic{}
	for _, t := range topics {
		byName[t.Name] = t
	}
	snapshot := &monitor.Examine(s.Ctx, s.Client, monitor.Options{}).Snapshot
	facts := flow.Gather(s.Ctx, s.Client, snapshot, streamsapp.List)
	needs, err := flow.Needs(snapshot, facts)
	clientsErr := addWaitingClients(needs, facts.Uses, period)
	workErr := addUnfinishedWork(needs, snapshot)
	err = cmp.Or(err, clientsErr, workErr)
	counted := admin.Each(list, func(t unusedTopic) map[int32]admin.Delayed { return s.Admin.Delayed(s.Ctx, byName[t.Topic]) })
	unneeded := []unusedTopic{}
	for i, t := range list {
		clauses, delayed := needs[t.Topic], counted[i]
		if len(delayed) < t.Partitions {
			err = cmp.Or(err, fmt.Errorf("a leader has not counted the delayed records of %s", t.Topic))
		}
		for _, d := range delayed { // any order
			if d.Pending > 0 {
				clauses = append(clauses, "it has delayed records that are not due yet")
			}
		}
		if len(clauses) > 0 {
			s.Notice("%s is idle, but %s", t.Topic, command.Cell(clauses[0]))
		} else {
			unneeded = append(unneeded, t)
		}
	}
	return unneeded, err
}

// addWaitingClients adds the clients that have turned to a topic within the period, without writing or reading. With an
// error, there may be more.
func addWaitingClients(needs map[string][]string, uses admin.Uses, period time.Duration) error {
	for _, c := range uses.Clients {
		switch {
		case time.Since(c.Last) > period:
		case c.Access == admin.Refused:
			needs[c.Topic] = append(needs[c.Topic], fmt.Sprintf("client %q tries to write to it, and is rejected", c.ClientID))
		case c.Access == admin.Commits:
			needs[c.Topic] = append(needs[c.Topic], fmt.Sprintf("client %q commits offsets of group %s in it", c.ClientID, c.Group))
		}
	}
	switch {
	case uses.Topics == nil, len(uses.Missing) > 0:
		return errors.New("a node has not reported its clients")
	case uses.ClientsDenied:
		return errors.New(diagnose.NeedsDescribe)
	case uses.Forgotten:
		return errors.New("a node has more clients than it can remember")
	}
	return nil
}

// addUnfinishedWork adds the open transactions, and the groups with unread records. With an error, there may be more.
func addUnfinishedWork(needs map[string][]string, s *diagnose.Snapshot) (err error) {
	for _, t := range s.Transactions {
		for _, p := range t.Partitions {
			needs[p.Topic] = append(needs[p.Topic], "transaction "+t.ID+" is open in it")
		}
	}
	for _, g := range s.Groups {
		if g.Incomplete {
			err = fmt.Errorf("not all offsets of group %s were read", g.Name)
		}
		for topic, progress := range g.Topics() {
			if progress.Lag > 0 || progress.LagUnknown {
				needs[topic] = append(needs[topic], fmt.Sprintf("group %s has yet to read %s of it", g.Name, progress.Amount().Records()))
			}
		}
	}
	if missing := s.NotChecked.Of(diagnose.PartTransactions); len(missing) > 0 {
		return errors.New(missing[0].Why)
	}
	return err
}

func knownTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}

func lastUseText(t *time.Time) string {
	if t == nil {
		return "not seen"
	}
	return diagnose.Duration(time.Since(*t)) + " ago"
}
