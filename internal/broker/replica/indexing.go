package replica

import (
	"errors"

	"github.com/gregorhq/gregor/internal/broker/indexer"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// KeyIndexes is indexer.Indexer.Status.
func (m *Manager) KeyIndexes() (indexer.Stats, []string) { return m.indexer.Status() }

// Index returns the partition's key index, or nil.
func (p *Partition) Index() *keys.Index { return p.indexer.Index() }

// LastMisplaced is indexer.Replica.LastMisplaced.
func (p *Partition) LastMisplaced() (int64, error) { return p.indexer.LastMisplaced() }

var (
	errUnchecked = errors.New("the leaders of all partitions must first check that no older record is in the wrong partition; " +
		"that needs all of them to be up, and upgraded")
	errMisplaced = kafka.Errorf(kafka.PolicyViolation, "the topic has records in other partitions than their keys, "+
		`so its key index would miss them: see "gregor status"`)
)

// checkPlaces returns an error unless this partition has all records of its keys.
func (p *Partition) checkPlaces() error {
	image := p.manager.Image()
	check, pending := image.KeyCheck(p.TopicID)
	switch {
	case !pending, check.CleanSoFar && p.Settings().Closed != nil:
		return nil
	case ignoresMisplaced(image, p.Topic):
		return nil
	case check.Misplaced:
		return errMisplaced
	}
	return errUnchecked
}

func ignoresMisplaced(image *metadata.Image, topic string) bool {
	return config.Layers{Topic: image.Configs(metadata.TopicResource, topic).Get}.TopicBool(config.IgnoreMisplaced)
}

// MisplacedKeys returns the cluster's topics whose indexes refuse to answer, because records are in the wrong partitions.
func (m *Manager) MisplacedKeys() (topics []string) {
	image := m.Image()
	for id, check := range image.KeyChecks {
		if t := image.TopicByID(id); t != nil && check.Misplaced && !ignoresMisplaced(image, t.Name) {
			topics = append(topics, t.Name)
		}
	}
	return topics
}

// attachIndex opens or closes the index after a change of the log or the settings. The partition's lock is held.
func (p *Partition) attachIndex() {
	log := p.log.Load()
	if p.role == roleDeleted {
		log = nil
	}
	p.indexer.Attach(log, p.Settings().Limits.Keyed)
}

// indexedPartition adapts a partition to indexer.Partition.
type indexedPartition struct{ *Partition }

func (p indexedPartition) Reattach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attachIndex()
}

func (p indexedPartition) Leads() bool { return p.State().Leading }

func (p indexedPartition) TierEnd() int64 {
	list, _ := p.Tier()
	return list.End
}

func (p indexedPartition) ReadStored(from int64, maxBytes int, limit int64) ([]record.Batch, error) {
	batches, _, err := p.readBatches(p.tiers.read, from, maxBytes, limit, false)
	return batches, err
}

func (p indexedPartition) Place() (number int32, of int) {
	if topic := p.manager.Image().TopicByID(p.TopicID); topic != nil {
		of = len(topic.Partitions)
	}
	return p.TopicPartition.Partition, of
}

func (p indexedPartition) NoteOpaque(offset int64) { p.eraser.NoteOpaque(offset) }
