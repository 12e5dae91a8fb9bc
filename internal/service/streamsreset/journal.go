package streamsreset

// The journal
//
// The trash keeps the topics that a reset deletes, but not the offsets that it overwrites, nor their metadata with the
// stream time, nor a topic without records. So a reset first writes these to a topic of its own, the journal. Its last step
// deletes the journal, into the trash. The id of that entry names the reset, and the journal expires with the topics that it
// lists. A run that finds a journal continues the run that was cut off, so an undo goes back to before the first of them.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// journalKey is the key of the record with the journal itself. Each commit has a record before it, so that none is too large.
const journalKey = "reset"

// journal is what an application had before a reset. It is stored as JSON, and fields are only added.
type journal struct {
	To     admin.Position `json:"to"`
	Inputs []Input        `json:"inputs"`
	Topics []savedTopic   `json:"topics"`
	Kept   []string       `json:"kept"` // the topics that look internal, but stay

	Final        bool   `json:"final"`                  // the topics are deleted, and have their entries
	Irreversible string `json:"irreversible,omitempty"` // why the reset cannot be undone
	Undo         string `json:"undo,omitempty"`         // the id of the reset, once its undo has begun to change things

	commits map[admin.TopicPartition]admin.Commit
}

type savedTopic struct {
	Name        string             `json:"topic"`
	ID          string             `json:"id"`
	Kind        streamsapp.Kind    `json:"kind"`
	Partitions  int32              `json:"partitions"`
	Replication int16              `json:"replication"`
	Configs     map[string]*string `json:"configs"`
	Length      int64              `json:"length"`            // the sum of the end offsets; the trash keeps no topic without any
	Earlier     []string           `json:"earlier,omitempty"` // the entries that the trash had for the name before
	Entry       string             `json:"entry,omitempty"`
}

type savedCommit struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata"` // need not be UTF-8
}

func (j *journal) useOf(input string) manifest.Use {
	if j != nil {
		if at := slices.IndexFunc(j.Inputs, func(in Input) bool { return in.Topic == input }); at >= 0 {
			return j.Inputs[at].Use
		}
	}
	return Unknown
}

func (j *journal) hasChangelog() bool {
	return j != nil && slices.ContainsFunc(j.Topics, func(t savedTopic) bool { return t.Kind == streamsapp.Changelog && t.Length > 0 })
}

func (j *journal) topic(name string) (savedTopic, bool) {
	at := slices.IndexFunc(j.Topics, func(t savedTopic) bool { return t.Name == name })
	if at < 0 {
		return savedTopic{}, false
	}
	return j.Topics[at], true
}

func (j *journal) has(p admin.TopicPartition, commit admin.Commit) bool {
	saved, ok := j.commits[p]
	return ok && saved.Offset == commit.Offset && *saved.Metadata == *commit.Metadata
}

// hasMoved reports whether any of the group's commits is newer than the journal.
func (j *journal) hasMoved(commits map[admin.TopicPartition]admin.Commit) bool {
	for p, commit := range commits { // any order
		if !j.has(p, commit) {
			return true
		}
	}
	return false
}

// isOutdated reports whether the application has run since the journal was written.
func (j *journal) isOutdated(s *survey) bool {
	for p, commit := range s.commits { // any order
		isFromReset := *commit.Metadata == "" || *commit.Metadata == tableMark
		if !j.has(p, commit) && !isFromReset {
			return true
		}
	}
	return slices.ContainsFunc(j.Topics, func(t savedTopic) bool {
		now, exists := s.topics[t.Name]
		return exists && now.ID != t.ID
	})
}

// readJournal returns the journal in a topic, or nil if it was never written in full.
func (c *Client) readJournal(ctx context.Context, topic string) (*journal, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	last, err := streamsapp.LastRecords(ctx, c.admin, topic)
	if err != nil || last[journalKey] == nil {
		return nil, err
	}
	j := &journal{commits: map[admin.TopicPartition]admin.Commit{}}
	for key, r := range last { // any order
		var commit savedCommit
		if key == journalKey {
			err = json.Unmarshal(r.Value, j)
		} else if err = json.Unmarshal(r.Value, &commit); err == nil {
			p := admin.TopicPartition{Topic: commit.Topic, Partition: commit.Partition}
			j.commits[p] = admin.Commit{Offset: commit.Offset, Metadata: new(string(commit.Metadata))}
		}
		if err != nil {
			return nil, fmt.Errorf("topic %s is not the journal of a reset: %w; delete it", topic, err)
		}
	}
	return j, nil
}

func jsonRecord(key string, value any) *kgo.Record {
	text, _ := json.Marshal(value) // it has only plain fields
	return &kgo.Record{Key: []byte(key), Value: text}
}

// findJournal takes up the journal of a run that was cut off, unless the application has run since.
func (s *survey) findJournal(ctx context.Context) error {
	topic := s.app.id + journalSuffix
	if _, exists := s.topics[topic]; !exists {
		return nil
	}
	j, err := s.client.readJournal(ctx, topic)
	if isDenied(err) {
		return nil
	}
	if err != nil || j == nil || j.isOutdated(s) {
		return err
	}
	s.journal = j
	for _, in := range j.Inputs {
		s.app.inputs[in.Topic] = true
	}
	for _, t := range j.Topics {
		s.app.internal[t.Name] = true
	}
	return nil
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.PolicyViolation)
}

// beginJournal writes the journal of a plan. It returns nil if the user may not, which does not stop the reset.
func (c *Client) beginJournal(ctx context.Context, p *Plan) (*journal, error) {
	j, err := c.writeJournal(ctx, p)
	if !isDenied(err) {
		return j, err
	}
	p.Warnings = append(p.Warnings, fmt.Sprintf(`"gregor streams undo" cannot undo this reset: %v`, err))
	_ = c.deleteTopic(ctx, p.Application+journalSuffix) // if it is there, it is empty
	return nil, nil
}

func (c *Client) writeJournal(ctx context.Context, p *Plan) (*journal, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	s, topic := p.survey, p.Application+journalSuffix
	j := &journal{To: s.request.To, Inputs: p.Inputs, Kept: p.Names(Keep), Irreversible: p.Irreversible}
	var records []*kgo.Record
	if s.journal != nil {
		j.Topics = slices.DeleteFunc(slices.Clone(s.journal.Topics), func(t savedTopic) bool { return slices.Contains(j.Kept, t.Name) })
	} else {
		commits, err := c.commits(ctx, p.Application)
		if err != nil {
			return nil, err
		}
		for at, commit := range commits { // any order
			saved := savedCommit{at.Topic, at.Partition, commit.Offset, []byte(*commit.Metadata)}
			records = append(records, jsonRecord(fmt.Sprintf("%s:%d", at.Topic, at.Partition), saved))
		}
		if err := c.createJournal(ctx, s, topic); err != nil {
			return nil, err
		}
	}
	if err := c.addTopics(ctx, j, p); err != nil {
		return nil, err
	}
	return j, c.write(ctx, topic, append(records, jsonRecord(journalKey, j))...)
}

func (c *Client) createJournal(ctx context.Context, s *survey, topic string) error {
	if _, outdated := s.topics[topic]; outdated {
		if err := c.deleteTopic(ctx, topic); err != nil {
			return err
		}
	}
	configs := map[string]*string{"cleanup.policy": new("compact")}
	_, err := c.admin.CreateTopic(ctx, admin.NewTopic{Name: topic, Partitions: 1, Replication: -1, Configs: configs})
	return err
}

// addTopics describes the topics that a plan deletes, and notes if the trash will not keep them.
func (c *Client) addTopics(ctx context.Context, j *journal, p *Plan) error {
	names := p.Names(Delete)
	trash, err := c.admin.Trash.List(ctx, wire.TrashQuery{Topics: append(slices.Clone(names), p.Application+journalSuffix)})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && j.Irreversible == "" {
		j.Irreversible = "the trash is not known to keep the topics: " + admin.Reason(err)
		if !errors.Is(err, admin.ErrNoTrash) {
			p.Warnings = append(p.Warnings, "the reset cannot be undone: "+j.Irreversible)
		}
	}
	for _, f := range trash.Forecasts {
		if f.KeptMs == 0 && j.Irreversible == "" {
			j.Irreversible = "the trash does not keep topic " + f.Topic
		}
	}
	logs, err := c.logsOf(ctx, p.survey.topics, names...)
	if err != nil {
		return err
	}
	for _, t := range p.Topics {
		if _, known := j.topic(t.Name); known || t.Action != Delete {
			continue
		}
		found := p.survey.topics[t.Name]
		saved := savedTopic{Name: t.Name, ID: t.ID, Kind: t.Kind, Partitions: int32(len(found.Partitions)),
			Replication: int16(found.Replication()), Earlier: entriesOf(trash, t.Name)}
		for _, partition := range p.survey.partitionsOf(t.Name) {
			saved.Length += logs[partition].End
		}
		if saved.Configs, err = c.ownConfigs(ctx, t.Name); err != nil {
			return err
		}
		j.Topics = append(j.Topics, saved)
	}
	return nil
}

// entriesOf returns the ids of the deleted topics with a name that the trash keeps, the newest first.
func entriesOf(trash wire.TrashList, topic string) (ids []string) {
	for _, e := range trash.Entries {
		if e.Topic == topic && e.Cause == wire.TopicDeleted && e.Gone == "" {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// endJournal adds the entries of the deleted topics to the journal, and deletes it. It sets the plan's Undo.
func (c *Client) endJournal(ctx context.Context, p *Plan, j *journal) error {
	topic := p.Application + journalSuffix
	if j.Irreversible != "" {
		return c.deleteTopic(ctx, topic)
	}
	var err error
	for i, t := range j.Topics {
		if t.Length == 0 || t.Entry != "" {
			continue
		}
		if j.Topics[i].Entry, err = c.awaitEntry(ctx, t.Name, t.Earlier); err != nil {
			return err
		}
		if j.Topics[i].Entry == "" {
			p.Warnings = append(p.Warnings, "the reset cannot be undone: the trash has not kept topic "+t.Name)
			return c.deleteTopic(ctx, topic)
		}
	}
	j.Final = true
	if err := c.write(ctx, topic, jsonRecord(journalKey, j)); err != nil {
		return err
	}
	trash, err := c.admin.Trash.List(ctx, wire.TrashQuery{Topics: []string{topic}})
	if err != nil {
		return err
	}
	if err := c.deleteTopic(ctx, topic); err != nil {
		return err
	}
	if p.Undo, _ = c.awaitEntry(ctx, topic, entriesOf(trash, topic)); p.Undo == "" { // the reset is done either way
		p.Warnings = append(p.Warnings, fmt.Sprintf(`the trash has not listed topic %s, whose entry "gregor streams undo" needs: `+
			`see "gregor trash list"`, topic))
	}
	return nil
}

// awaitEntry returns the entry of a topic that has been deleted, or "". The node that answers may be behind.
func (c *Client) awaitEntry(ctx context.Context, topic string, earlier []string) (string, error) {
	const attempts = 30
	for range attempts {
		trash, err := c.admin.Trash.List(ctx, wire.TrashQuery{Topics: []string{topic}})
		if err != nil {
			return "", err
		}
		if ids := slices.DeleteFunc(entriesOf(trash, topic), func(id string) bool { return slices.Contains(earlier, id) }); len(ids) > 0 {
			return ids[len(ids)-1], nil
		}
		time.Sleep(pollInterval)
	}
	return "", nil
}

const pollInterval = 100 * time.Millisecond

// irreversible returns why a reset cannot be undone, whatever the trash keeps, or "".
func (s *survey) irreversible() string {
	if s.journal != nil && s.journal.Irreversible != "" {
		return s.journal.Irreversible
	}
	if _, undoing := s.topics[s.app.id+undoSuffix]; undoing {
		return "the undo of an earlier reset is not finished, so the topics and the offsets may not belong together"
	}
	for _, name := range slices.Sorted(maps.Keys(s.app.manifest.Stores)) {
		if s.app.manifest.Stores[name].DiskOnly {
			return "store " + name + " has no changelog, and the instances discard its rows"
		}
	}
	return ""
}
