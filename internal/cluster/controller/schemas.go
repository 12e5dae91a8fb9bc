package controller

import (
	"strconv"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// The registry knows its ids only from its topic, but records in other topics keep them after that topic is deleted. So
// the metadata counts the deletions, and the registry starts a new range of ids after each.
const schemasTopic, deletionsKey = "_schemas", "deletions"

// SchemaDeletions returns how often the registry's topic has been deleted.
func SchemaDeletions(image *metadata.Image) int {
	text, _ := image.Config(metadata.ArchiveResource, schemasTopic, deletionsKey)
	n, _ := strconv.Atoi(text)
	return n
}

func schemaDeletionsRecord(n int) metadata.Record {
	resource := metadata.Resource{Type: metadata.ArchiveResource, Name: schemasTopic}
	return &metadata.ConfigRecord{Resource: resource, Key: deletionsKey, Value: new(strconv.Itoa(n))}
}
