package trash

// A topic's retention can become shorter in three ways: through its own configs, through the brokers' dynamic defaults, or
// because the nodes start with other ones. The controller sees the first two, and stores the earlier values in the same batch. The
// third it can only notice. So the metadata also has the defaults that it saw last, and the nodes respect those meanwhile.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var keepsAll = metadata.Retention{Ms: -1, Bytes: -1}

// Defaults returns the retention in some configs.
func Defaults(l config.Layers) metadata.RetentionDefaults {
	return metadata.RetentionDefaults{
		Retention: metadata.Retention{Ms: max(l.TopicInt("retention.ms"), -1), Bytes: max(l.TopicInt("retention.bytes"), -1),
			FromArrival: l.RetentionFromArrival()},
		Deletes: slices.Contains(l.TopicList("cleanup.policy"), "delete"),
	}
}

func retentionOf(l config.Layers) metadata.Retention {
	if d := Defaults(l); d.Deletes {
		return d.Retention
	}
	return keepsAll
}

// retentionWith returns the retention in some configs, with defaults in the place of those with which the nodes have started.
func retentionWith(l config.Layers, d metadata.RetentionDefaults) metadata.Retention {
	inherits := l.RetentionFromArrival()
	policy := ""
	if d.Deletes {
		policy = "delete"
	}
	l.Static = config.Static{"log.retention.ms": strconv.FormatInt(d.Ms, 10), "log.retention.bytes": strconv.FormatInt(d.Bytes, 10),
		"log.cleanup.policy": policy}.Layer()
	r := retentionOf(l)
	r.FromArrival = inherits && d.FromArrival && r.Ms >= 0
	return r
}

// EarlierRetention returns what a topic's replicas must go on respecting, if that keeps more than its configs do.
func EarlierRetention(image *metadata.Image, topic string, configs config.Layers) (earlier metadata.Retention, ok bool) {
	t, settings := image.Topic(topic), image.TrashSettings()
	if t == nil || kafka.IsInternal(topic) || configs.TrashMs(settings.DefaultMs) == 0 {
		return earlier, false
	}
	own := retentionOf(configs)
	earlier = own
	if before, shortened := image.EarlierRetention(t); shortened {
		earlier = earlier.Longest(before.Retention)
	}
	if settings.Known != nil {
		earlier = earlier.Longest(retentionWith(config.Layers{Topic: configs.Topic, Broker: configs.Broker}, *settings.Known))
	}
	if settings.Earlier != nil {
		earlier = earlier.Longest(retentionWith(config.Layers{Topic: configs.Topic}, *settings.Earlier))
	}
	return earlier, earlier != own
}

func whoShortened(image *metadata.Image, t *metadata.Topic) string {
	if before, shortened := image.EarlierRetention(t); shortened {
		return before.User
	}
	return image.TrashSettings().User
}

// Reconfiguring implements controller.Trash.
func (s *Service) Reconfiguring(before *metadata.Image, changes []metadata.Record, by controller.Actor) (records []metadata.Record) {
	var resources []metadata.Resource
	for _, change := range changes {
		r, isConfig := change.(*metadata.ConfigRecord)
		if isConfig && (strings.Contains(r.Key, "retention.") || strings.HasSuffix(r.Key, "cleanup.policy")) {
			resources = append(resources, r.Resource)
		}
	}
	if len(resources) == 0 {
		return nil
	}
	delta := before.Delta()
	for _, change := range changes {
		delta.Replay(before.Offset(), change)
	}
	after, settings := delta.Image(), before.TrashSettings()
	for _, r := range slices.Compact(resources) {
		switch r.Type {
		case metadata.TopicResource:
			records = append(records, s.shortenTopic(before, after, before.Topic(r.Name), by.User)...)
		case metadata.BrokerResource:
			settings = s.shortenDefaults(settings, s.defaultsOf(before, r.Name), s.defaultsOf(after, r.Name), after, by.User)
		}
	}
	if settings != before.TrashSettings() {
		settings.Known = s.wantedKnown(after)
		records = append(records, settings.Record())
	}
	return records
}

// shortenTopic returns the record that remembers a topic's retention, if a change has shortened it.
func (s *Service) shortenTopic(before, after *metadata.Image, t *metadata.Topic, user string) []metadata.Record {
	was, period := retentionOf(s.Configs(before, t.Name)), s.period(after, t.Name)
	if earlier, ok := EarlierRetention(before, t.Name, s.Configs(before, t.Name)); ok {
		was = was.Longest(earlier)
	}
	if period == 0 || retentionOf(s.Configs(after, t.Name)).Covers(was) {
		return nil
	}
	earlier := metadata.EarlierRetention{Retention: was, TopicID: t.ID, User: user, Until: s.stamp() + period}
	return []metadata.Record{metadata.Document(metadata.EarlierRetentionResource, t.Name, earlier)}
}

// defaultsOf returns the defaults of one broker, or the common ones for "".
func (s *Service) defaultsOf(image *metadata.Image, broker string) metadata.RetentionDefaults {
	l := s.Configs(image, "")
	l.Broker = image.Configs(metadata.BrokerResource, broker).Get
	return Defaults(l)
}

// shortenDefaults returns the settings that remember the defaults from before a change, if it has shortened them.
func (s *Service) shortenDefaults(
	settings metadata.TrashSettings, was, now metadata.RetentionDefaults, image *metadata.Image, user string,
) metadata.TrashSettings {
	period := s.longestPeriod(image)
	if period == 0 || now.Longest(was) == now {
		return settings
	}
	for _, other := range []*metadata.RetentionDefaults{settings.Earlier, settings.Known} {
		if other != nil {
			was = was.Longest(*other)
		}
	}
	settings.Earlier, settings.User, settings.Until = &was, user, s.stamp()+period
	return settings
}

// longestPeriod returns how long the trash keeps the records of any topic at most.
func (s *Service) longestPeriod(image *metadata.Image) int64 {
	longest := s.period(image, "")
	image.ConfiguredResources(metadata.TopicResource, func(topic string, c *metadata.Configs) bool {
		if _, set := c.Get(config.TrashRetention); set {
			longest = max(longest, s.period(image, topic))
		}
		return true
	})
	return longest
}

// wantedKnown returns the defaults that the metadata should have, which is nil while the trash is off.
func (s *Service) wantedKnown(image *metadata.Image) *metadata.RetentionDefaults {
	if s.period(image, "") == 0 {
		return nil
	}
	return new(s.defaultsOf(image, ""))
}

func (s *Service) knowsDefaults(image *metadata.Image) bool {
	known, wanted := image.TrashSettings().Known, s.wantedKnown(image)
	return known == wanted || known != nil && wanted != nil && *known == *wanted
}

// updateRetentions returns the records that note new defaults, and that forget the earlier retentions whose time is over.
func (s *Service) updateRetentions(image *metadata.Image, now int64) (records []metadata.Record) {
	for name, r := range image.EarlierRetentions {
		if (r.Until <= now || image.TopicByID(r.TopicID) == nil) && len(records) < maxPerRound {
			records = append(records, metadata.Document(metadata.EarlierRetentionResource, name, nil))
		}
	}
	settings := image.TrashSettings()
	if settings.Earlier != nil && settings.Until <= now {
		settings.Earlier, settings.User, settings.Until = nil, "", 0
	}
	if !s.knowsDefaults(image) {
		wanted := s.wantedKnown(image)
		if settings.Known != nil && wanted != nil {
			settings = s.shortenDefaults(settings, *settings.Known, *wanted, image, "")
		}
		settings.Known = wanted
	}
	if settings != image.TrashSettings() {
		records = append(records, settings.Record())
	}
	return records
}
