package api

import (
	"sync/atomic"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// topicList describes all topics of an image. Responses share its partitions, so it must not change.
type topicList struct {
	image  *metadata.Image
	topics []kmsg.MetadataResponseTopic
}

// allTopics lets the clients that start together share one topicList. It keeps the list only until the next garbage collection.
type allTopics struct {
	last atomic.Pointer[weak.Pointer[topicList]]
}

func (a *allTopics) of(image *metadata.Image) []kmsg.MetadataResponseTopic {
	if last := a.last.Load(); last != nil {
		if list := last.Value(); list != nil && list.image == image {
			return list.topics
		}
	}
	list := &topicList{image, make([]kmsg.MetadataResponseTopic, 0, image.TopicCount())}
	for t := range image.Topics {
		list.topics = append(list.topics, topicMetadata(image, t))
	}
	a.last.Store(new(weak.Make(list)))
	return list.topics
}
