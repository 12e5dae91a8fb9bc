//go:build integration && connectors

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// expiringChangelog matches the changelogs of windows and joins. From plan version 2, a query's windows are only compacted.
var expiringChangelog = regexp.MustCompile(`^(checkout-(counts|.*(JOINTHIS|OUTEROTHER)).*|sql-revenue-.*-group)-changelog$`)

// internalTopics returns the topics with a prefix that applications trim.
func (s *site) internalTopics(prefix string, withChangelogs bool) (names []string) {
	client := s.Client()
	defer client.Close()
	harness.Retry(s.t, func() error {
		topics, err := kadm.NewClient(client).ListTopicsWithInternal(s.Context())
		names = slices.DeleteFunc(topics.Names(), func(name string) bool {
			isTrimmed := strings.HasSuffix(name, "-repartition") || withChangelogs && expiringChangelog.MatchString(name)
			return !isTrimmed || !strings.HasPrefix(name, prefix)
		})
		return err
	})
	if len(names) == 0 || withChangelogs && !slices.ContainsFunc(names, expiringChangelog.MatchString) {
		s.Fatalf("internal topics that start with %q are missing from %v", prefix, names)
	}
	return names
}

// awaitTrimsPastNow waits until each partition of the topics starts beyond its present end. A peer that has stopped has at most that end.
func (s *site) awaitTrimsPastNow(topics []string) {
	s.Helper()
	client := s.Client()
	defer client.Close()
	admin := kadm.NewClient(client)
	var ends kadm.ListedOffsets
	harness.Retry(s.t, func() (err error) {
		ends, err = admin.ListEndOffsets(s.Context(), topics...)
		return errors.Join(err, ends.Error())
	})
	harness.Retry(s.t, func() error {
		starts, err := admin.ListStartOffsets(s.Context(), topics...)
		ends.Each(func(end kadm.ListedOffset) {
			if start := starts[end.Topic][end.Partition].Offset; start <= end.Offset {
				err = errors.Join(err, fmt.Errorf("no trim of %s-%d has passed offset %d: it starts at %d", end.Topic, end.Partition, end.Offset, start))
			}
		})
		return err
	})
	s.Logf("trims have passed the earlier ends of %s", strings.Join(topics, ", "))
}

type linkedTopic wire.LinkedTopic

func (t linkedTopic) isSound() bool {
	return t.State == wire.Copying && t.Reason == "" && t.IncompleteState == ""
}

// awaitLink waits until a condition holds for all topics of the link, in a status that is newer than the call.
func (s *site) awaitLink(what string, holds func(linkedTopic) bool) {
	s.Helper()
	since, n := time.Now().UnixMilli(), s.standby.Nodes[0]
	harness.Retry(s.t, func() error {
		out, _ := exec.Command(n.Binary, "link", "status", "main", "-o", "json", "-b", n.Address).Output() // it fails while a topic is stopped
		var link wire.LinkStatus
		if err := json.Unmarshal(out, &link); err != nil {
			return fmt.Errorf("read the link's status %q: %w", out, err)
		}
		var wrong []string
		for _, t := range link.Topics {
			if !holds(linkedTopic(t)) {
				wrong = append(wrong, fmt.Sprintf("%+v", t))
			}
		}
		if len(link.Topics) == 0 || min(link.ContactAt, link.GroupOffsetsAt) <= since {
			wrong = append(wrong, fmt.Sprintf("no new contact with the source: error %q, for groups %q", link.Error, link.GroupsError))
		}
		if len(wrong) > 0 {
			return fmt.Errorf("still waiting until the link %s:\n%s", what, strings.Join(wrong, "\n"))
		}
		return nil
	})
}

// awaitRecoveredLink waits until the standby has what the source has now, and the applications' state there is complete.
func (s *site) awaitRecoveredLink() {
	s.Helper()
	topics := s.internalTopics("", true)
	source, standby := s.Client(), s.standby.Client()
	defer source.Close()
	defer standby.Close()
	var goals kadm.ListedOffsets
	harness.Retry(s.t, func() (err error) {
		goals, err = kadm.NewClient(source).ListEndOffsets(s.Context(), topics...)
		return errors.Join(err, goals.Error())
	})
	s.awaitLink("has recovered", linkedTopic.isSound)
	harness.Retry(s.t, func() error {
		ends, err := kadm.NewClient(standby).ListEndOffsets(s.Context(), topics...)
		goals.Each(func(goal kadm.ListedOffset) {
			if end := ends[goal.Topic][goal.Partition].Offset; end < goal.Offset {
				err = errors.Join(err, fmt.Errorf("the copy of %s-%d ends at %d, before %d", goal.Topic, goal.Partition, end, goal.Offset))
			}
		})
		return err
	})
	s.awaitLink("is still sound after the gaps", linkedTopic.isSound)
}

// awaitIdleApplications waits until the groups that read the orders have committed the ends of all their inputs.
func (s *site) awaitIdleApplications(c *harness.Cluster) {
	s.Helper()
	client := c.Client()
	defer client.Close()
	admin := kadm.NewClient(client)
	want := 1 + len(queries)
	harness.Retry(s.t, func() error {
		groups, err := admin.ListGroups(s.Context())
		ends, endsErr := admin.ListEndOffsets(s.Context())
		errs, found := []error{err, endsErr, ends.Error()}, 0
		for _, group := range groups.Groups() {
			commits, err := admin.FetchOffsets(s.Context(), group)
			if errs = append(errs, err); commits["orders"] == nil {
				continue
			}
			found++
			commits.Each(func(o kadm.OffsetResponse) {
				if end := ends[o.Topic][o.Partition].Offset; o.At < end {
					errs = append(errs, fmt.Errorf("group %s is at %d of %d in %s-%d", group, o.At, end, o.Topic, o.Partition))
				}
			})
		}
		if found != want {
			errs = append(errs, fmt.Errorf("%d of the groups %v have offsets for orders, want %d", found, groups.Groups(), want))
		}
		return errors.Join(errs...)
	})
}

func (s *site) awaitTables() {
	s.Helper()
	want, err := s.postgres.Query("SELECT id, n FROM stock")
	s.Check(err)
	s.awaitEqual("the JDBC table", want, func() []string {
		rows, err := s.postgres.Query("SELECT id, n FROM stock_copy")
		s.Check(err)
		return rows
	})
	const read = `result = " ".join("%d|%d" % (r["id"], r["n"]) for r in catalog.load_table("lake.stock").scan().to_arrow().to_pylist())`
	s.awaitEqual("the Iceberg table", want, func() []string {
		return strings.Fields(fmt.Sprint(s.python.Run(s.t, s.lake.Table("lake.stock"), read)))
	})
}

// awaitEqual waits until read returns the wanted rows, in any order.
func (s *site) awaitEqual(what string, want []string, read func() []string) {
	s.Helper()
	if len(want) == 0 {
		s.Fatalf("the model has no rows for %s", what)
	}
	harness.Retry(s.t, func() error {
		got := read()
		if missing, extra := without(want, got), without(got, want); len(missing)+len(extra) > 0 {
			return fmt.Errorf("%s lacks %d of %d rows, and has %d others\nmissing: %q\nothers: %q",
				what, len(missing), len(want), len(extra), missing[:min(len(missing), 10)], extra[:min(len(extra), 10)])
		}
		return nil
	})
	s.Logf("%s has exactly the %d expected rows", what, len(want))
}
