package api_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// taggedCase is a request for a row of the table.
type taggedCase struct {
	value   any
	carrier kmsg.Request // with the content that an option needs
	before  func()
	entry   string // a part of its last audit entry; empty if it changes nothing
	failure string // a part of its error; empty if it succeeds
}

// cases returns the cases of each row. They build on each other, in the order of the table.
func (n *taggedNode) cases() map[string][]taggedCase {
	stray := kafka.TopicID{7}.String()
	batches := wire.Import{Topic: "t-restored", TopicID: n.ids["t-restored"].String(),
		Batches: batchOf(record.DefaultBatchOptions(), "v")}
	create := func(name string) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1,
			ReplicationFactor: 1}}}
	}
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t-timed", Count: 2}}}
	trim := &kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t-trimmed", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}}
	offsets := kmsg.NewPtrListOffsetsRequest()
	fill(reflect.ValueOf(offsets).Elem(), n.ids["t"])
	return map[string][]taggedCase{
		"repair": {
			{value: wire.Repair{Topic: "t-damaged", DryRun: true}},
			{value: wire.Repair{Topic: "t-damaged"}, entry: `"Topic":"t-damaged"`},
			{value: wire.Repair{Topic: "t"}, failure: "not corrupt"},
			{value: wire.Repair{DiscardStrays: stray, DryRun: true}, failure: "no dry run"},
			{value: wire.Repair{DiscardStrays: stray}, entry: `"DiscardStrays":"` + stray},
		},
		"backup": n.backupCases(),
		"import": {
			{value: batches, entry: `"Import":true`},
			{value: wire.Import{Topic: batches.Topic, TopicID: batches.TopicID, From: 9}, failure: "has lost"},
		},
		"link":       n.linkCases(),
		"placement":  n.placementCases(),
		"trash":      n.trashCases(),
		"list trash": {{value: wire.TrashQuery{Topics: []string{"t"}}}},
		"delete for good": {{value: true, carrier: &kmsg.DeleteTopicsRequest{TopicNames: []string{"t-doomed"}},
			before: func() { n.create("t-doomed") }, entry: `"Permanent":true`}},
		"trim for good": {{value: true, carrier: trim, before: func() { n.create("t-trimmed") }, entry: `"Permanent":true`}},
		"layout":        {{value: wire.LayoutQuery{}}},
		"reason":        {{value: "spread"}},
		"erase": {
			{value: wire.Erase{Topic: "t", Key: []byte("private"), Ticket: 1}, entry: `"Done":true`},
			{value: wire.Erase{Topic: "t-absent"}, failure: "does not exist"},
		},
		"erase before": {
			{value: wire.EraseBefore{Topic: "t", Ticket: 2}, entry: `"Done":true`},
			{value: wire.EraseBefore{Topic: "t", Ticket: 3, Tombstones: map[int32]int64{-1: 0}}, failure: "no offset"},
		},
		"usage": {
			{value: wire.UsageQuery{ForMs: 100, By: wire.Dimensions, Sort: wire.MeasureBytes}},
			{value: wire.UsageQuery{ForMs: 1 << 62, By: wire.Dimensions, Sort: wire.MeasureBytes}, failure: "cannot measure"},
		},
		"diagnostics": {
			{value: wire.DiagnosticsQuery{Part: wire.RecentLog}},
		},
		"topic use": {{value: wire.TopicUseQuery{}}},
		"inspect":   {{value: true, carrier: fetchFrom(12, "t", kafka.TopicID{}, 0, 0)}},
		"whoami":    {{value: wire.WhoAmI{}}},
		"restored from": {
			{value: wire.RestoreSource{Topic: "a", Time: time.Unix(60, 0)}, carrier: create("t-b"),
				entry: `"Restored":[{"From":{"Time":"1970-01-01T00:01:00Z","Topic":"a"},"Topic":"t-b"}]`},
			{value: wire.RestoreSource{Topic: "a"}, carrier: create("t-c"), failure: "INVALID_REQUEST"},
		},
		"list erasures":        {{value: wire.ErasureQuery{}}},
		"read key":             {{value: wire.KeyQuery{Topic: "t", Key: []byte("private")}}},
		"adopt topic":          {{value: stray, carrier: create("t-adopted"), entry: `"TopicID":"` + stray}},
		"adopt epoch":          {{value: 1000, carrier: create("t-epoch"), entry: `"LeaderEpoch":1000`}},
		"adopt partitions":     {{value: 1000, carrier: grow, entry: `"LeaderEpoch":1000`}},
		"health":               {{value: true}},
		"connectors":           {{value: true}},
		"count":                {{value: [][2]int64{{0, 1}}, carrier: offsets}},
		"stored batches":       {{value: true, carrier: fetchFrom(12, "t-timed", kafka.TopicID{}, 0, 0)}},
		"stored batches probe": {{value: true}},
	}
}

func (n *taggedNode) backupCases() []taggedCase {
	fallBehind := func() {
		n.edit(func(image *metadata.Image) metadata.Record {
			epoch := image.BucketEpoch()
			epoch.Behind = "another copy has used the bucket"
			return epoch.Record()
		})
	}
	loseBucket := func() {
		n.edit(func(image *metadata.Image) metadata.Record {
			a := image.Archive()
			a.Revision, a.Claim, a.Running = a.Revision+1, "lost", true
			return a.Record()
		})
	}
	return []taggedCase{
		{value: wire.BackupCommand{Action: wire.StartBackup}, entry: `"Backup":"start"`},
		{value: wire.BackupCommand{Action: wire.StartBackup, RetentionMs: 1}, failure: "retention"},
		{value: wire.BackupCommand{Action: wire.BackUpNow, Ticket: 1}},
		{value: wire.BackupCommand{Action: wire.StopBackup, DryRun: true}, failure: "no dry run"},
		{value: wire.BackupCommand{Action: wire.StopBackup}, entry: `"Backup":"stop"`},
		{value: wire.BackupCommand{Action: wire.ResumeCluster}, entry: `"Backup":"resume"`},
		{value: wire.BackupCommand{Action: wire.AdoptBucket, Ticket: 2, DryRun: true}, before: fallBehind},
		{value: wire.BackupCommand{Action: wire.AdoptBucket, Ticket: 3}, entry: `"Backup":"adopt"`},
		{value: wire.BackupCommand{Action: wire.ForgetBucket, DryRun: true}, before: loseBucket},
		{value: wire.BackupCommand{Action: wire.ForgetBucket}, entry: `"Backup":"forget"`},
	}
}

func (n *taggedNode) trashCases() []taggedCase {
	e := metadata.TrashEntry{ID: "e", Topic: "t-trashed", Cause: wire.RecordsTrimmed, Until: math.MaxInt64,
		Partitions: []metadata.TrashedPartition{{From: 5, To: 5}}}
	add := func() { n.edit(func(*metadata.Image) metadata.Record { return e.Record() }) }
	return []taggedCase{
		{value: wire.TrashCommand{Action: wire.RestoreTrash, ID: "e"}, failure: "no entry"},
		{value: wire.TrashCommand{Action: wire.RestoreTrash, ID: "e", DryRun: true}, before: add},
		{value: wire.TrashCommand{Action: wire.RestoreTrash, ID: "e", Ticket: 1}, entry: `"Topic":"t-trashed-restored-e"`},
		{value: wire.TrashCommand{Action: wire.EmptyTrash, DryRun: true}},
		{value: wire.TrashCommand{Action: wire.EmptyTrash, ID: "e"}, entry: `"Trash":"empty"`},
	}
}

func (n *taggedNode) placementCases() (all []taggedCase) {
	for _, action := range []wire.PlacementAction{
		wire.DrainNodes, wire.UndrainNodes, wire.BeginMaintenance, wire.EndMaintenance, wire.ReleasePartitions,
	} {
		all = append(all, taggedCase{value: wire.PlacementCommand{Action: action, Nodes: []int32{9}, ForMs: 60_000},
			entry: fmt.Sprintf(`"Placement":%q`, action)})
	}
	write := func(r metadata.Record) func() {
		return func() { n.edit(func(*metadata.Image) metadata.Record { return r }) }
	}
	all[0].before = write(&metadata.RegisterBroker{Broker: metadata.Broker{ID: 9, Fenced: true, Features: api.SupportedFeatures()}})
	return append(all, taggedCase{value: all[0].value, before: write(&metadata.UnregisterBroker{ID: 9}), failure: "no node 9"})
}

func (n *taggedNode) linkCases() (all []taggedCase) {
	add := func(action wire.LinkAction, name string, dryRun bool, c taggedCase) {
		c.value = wire.LinkCommand{Action: action, Name: name, DryRun: dryRun, Ticket: uint64(len(all) + 1),
			Spec: wire.LinkSpec{From: n.source, Topics: []string{name}, Settings: map[string]string{"client.id": "private"}}}
		all = append(all, c)
	}
	change := func(action wire.LinkAction, name string) {
		if action != wire.PromoteLink {
			add(action, name, true, taggedCase{failure: "no dry run"})
		}
		add(action, name, false, taggedCase{entry: fmt.Sprintf(`"Action":%q`, action)})
	}
	add(wire.PauseLink, "absent", false, taggedCase{failure: "no link"})
	change(wire.CreateLink, "moved")
	change(wire.UpdateLink, "moved")
	change(wire.PauseLink, "moved")
	change(wire.ResumeLink, "moved")
	add(wire.VerifyLink, "moved", false, taggedCase{})
	add(wire.PromoteLink, "moved", true, taggedCase{})
	change(wire.PromoteLink, "moved")
	change(wire.DeleteLink, "moved")
	change(wire.CreateLink, "lost")
	change(wire.FailOverLink, "lost")
	return all
}

func TestEveryTaggedCommandAndActionHasACase(t *testing.T) {
	cases := new(taggedNode).cases()
	for _, row := range api.TaggedTable() {
		good := slices.DeleteFunc(cases[row.Name], func(c taggedCase) bool { return c.failure != "" })
		audited := slices.ContainsFunc(good, func(c taggedCase) bool { return c.entry != "" })
		if len(good) == 0 || audited != (row.AuditFields != nil) {
			t.Errorf("%s lacks a case that succeeds, and that has an audit entry if the row has one", row.Name)
		}
		if row.Command == nil {
			continue
		}
		field, hasActions := row.Command.FieldByName("Action")
		if !hasActions {
			continue
		}
		for _, action := range valuesOf(t, field.Type) {
			is := func(c taggedCase) bool { return reflect.ValueOf(c.value).FieldByName("Action").String() == action }
			if !slices.ContainsFunc(good, is) {
				t.Errorf("%s %s has no case that succeeds", row.Name, action)
			}
		}
	}
}

func TestTaggedCommandsAreAuthorizedAndAudited(t *testing.T) {
	n := startTaggedNode(t)
	cases := n.cases()
	for _, row := range api.TaggedTable() {
		for _, c := range cases[row.Name] {
			t.Logf("%s: %+v", row.Name, c.value)
			if c.before != nil {
				c.before()
			}
			for _, missing := range row.Needs {
				setACLs(t, n.admin, grants{"All Topic", "All Cluster", "DENY Create Cluster", "DENY Delete Cluster", "DENY " + missing})
				n.expectRefusal(c.request(row), "no answer|AUTHORIZATION_FAILED|needs the permission", row)
			}
			setACLs(t, n.admin, row.Needs)
			if c.failure != "" {
				n.expectRefusal(c.request(row), c.failure, row)
			} else {
				n.expectSuccess(row, c)
			}
		}
	}
}

// expectRefusal checks that the answer for each row matches a pattern, and that the request has no effect.
func (n *taggedNode) expectRefusal(req kmsg.Request, pattern string, rows ...api.Tagged) {
	n.t.Helper()
	before, resp := n.state(), n.alice.call(req)
	for _, row := range rows {
		if failure, again := verdict(row, resp); again || !regexp.MustCompile(pattern).MatchString(failure) {
			n.t.Fatalf("%s: got %q (again: %v), want %q", row.Name, failure, again, pattern)
		}
	}
	n.expectUnchanged(before, n.changes())
}

func (n *taggedNode) expectUnchanged(before string, entries []string) {
	n.t.Helper()
	if after := n.state(); after != before || len(entries) > 0 {
		n.t.Fatalf("the state was %s, and is %s, with the audit entries %v", before, after, entries)
	}
}

func (n *taggedNode) expectSuccess(row api.Tagged, c taggedCase) {
	before := n.state()
	failure, again := verdict(row, n.alice.call(c.request(row)))
	entries := n.changes()
	if c.entry != "" && len(entries) != 1 {
		n.t.Fatalf("a client that leaves after one request has the audit entries %v", entries)
	}
	for again { // until the connection's deadline
		time.Sleep(10 * time.Millisecond)
		failure, again = verdict(row, n.alice.call(c.request(row)))
	}
	if failure != "" {
		n.t.Fatal(failure)
	}
	entries = append(entries, n.changes()...)
	if row.Carrier == kmsg.AlterPartitionAssignments {
		entries = entries[1:] // the carrier has an entry of its own
	}
	if c.entry == "" {
		n.expectUnchanged(before, entries)
		return
	}
	all, last := strings.Join(entries, "\n"), entries[len(entries)-1]
	hasResult := strings.Contains(last, c.entry) && !strings.Contains(last, "Requested")
	repeats := len(slices.Compact(entries)) < len(entries)
	if !hasResult || repeats || strings.Contains(all, "private") {
		n.t.Fatalf("want distinct entries without secrets, the last with %s, but got\n%s", c.entry, all)
	}
}

// repeatedTag is a request that has the value of spareTag under another tag, which kmsg cannot encode twice.
type repeatedTag struct {
	kmsg.Request
	tag uint32
}

const spareTag = 16_000

func (r repeatedTag) AppendTo(b []byte) []byte {
	spare, own := binary.AppendUvarint(nil, spareTag), binary.AppendUvarint(nil, uint64(r.tag))
	body := r.Request.AppendTo(nil)
	copy(body[bytes.LastIndex(body, spare):], own)
	return append(b, body...)
}

func TestAmbiguousRequestsAreRefusedAndChangeNothing(t *testing.T) {
	n := startTaggedNode(t)
	setACLs(t, n.admin, grants{"All Topic", "All Cluster"})
	cases := n.cases()
	for _, row := range api.TaggedTable() {
		if row.Command == nil && row.AuditFields == nil {
			continue // an option that only reads can hide nothing
		}
		for _, c := range cases[row.Name] {
			n.expectPairsRefused(row, c, cases)

			invalid := c.request(row)
			tagsIn(invalid, row.Place).Set(row.Tag, []byte("{"))
			n.expectRefusal(invalid, "invalid value|INVALID_REQUEST", row)

			if row.Command != nil && row.AuditFields != nil {
				mixed := c.request(row)
				fill(reflect.ValueOf(mixed).Elem(), n.ids["t"])
				n.expectRefusal(mixed, "a command and partitions", row)
			}
		}
	}
}

// expectPairsRefused sends a case together with each case that fits into the same request.
func (n *taggedNode) expectPairsRefused(row api.Tagged, c taggedCase, cases map[string][]taggedCase) {
	for _, other := range api.TaggedTable() {
		for _, second := range cases[other.Name] {
			req := c.request(row)
			switch {
			case other.Name == row.Name:
				wire.SetTag(tagsIn(req, row.Place), spareTag, second.value)
				n.expectRefusal(repeatedTag{req, row.Tag}, "repeats a tag|INVALID_REQUEST", row)
			case other.Carrier == row.Carrier && row.Command != nil && other.Command != nil:
				second.addTo(req, other)
				n.expectRefusal(req, "several commands", row, other)
			}
		}
	}
}

// The permissions of a name that occurs twice are not checked, so an invalid twin must not make it a single one.
func TestInvalidAdoptionDoesNotLetItsTwinPass(t *testing.T) {
	admin, alice := startAuthorized(t)
	admin.createTopic("t", 1)
	twin := kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: 2}
	req := &kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{twin, twin}}
	req.Topics[0].UnknownTags.Set(wire.AdoptEpochTag, []byte("{"))
	for _, result := range alice.call(req).(*kmsg.CreatePartitionsResponse).Topics {
		want(t, "CreatePartitions", result.ErrorCode, kafka.InvalidRequest)
	}
}
