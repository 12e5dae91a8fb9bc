package metadata

import "slices"

// The connectors' configurations are in a topic, but a node must know the groups of their sinks from its first request on, also
// if it runs no connectors. So the metadata has a copy of their names.

// IsSinkGroup reports whether a group is that of a sink connector that the nodes run.
func (i *Image) IsSinkGroup(group string) bool {
	_, is := i.Config(SinkGroupResource, "", group)
	return is
}

// SinkGroupChanges returns the records that make these the groups of sinks. The groups must be sorted.
func (i *Image) SinkGroupChanges(groups []string) (records []Record) {
	resource := Resource{Type: SinkGroupResource}
	for group := range i.Configs(resource.Type, resource.Name).All {
		if _, remains := slices.BinarySearch(groups, group); !remains {
			records = append(records, &ConfigRecord{Resource: resource, Key: group})
		}
	}
	for _, group := range groups {
		if !i.IsSinkGroup(group) {
			records = append(records, &ConfigRecord{Resource: resource, Key: group, Value: new("")})
		}
	}
	return records
}
