package config

import "strings"

// A setting that Gregor accepts and ignores must be one whose absence no user can notice, or else the node must say
// so for as long as it is set. The last column of keys.tsv tells the two apart. The functions in this file return the
// consequence of ignoring a setting, or "" if there is nothing to report.

// harmless marks the keys in keys.tsv that can be ignored without a consequence.
const harmless = "harmless"

// consequence returns what follows from ignoring a value of the key, compared with the value that is in effect.
func (k *Key) consequence(value, inEffect string) string {
	if k.Consequence == harmless || k.Canonical(value) == k.Canonical(inEffect) {
		return ""
	}
	return k.Consequence
}

// IgnoredValue returns the consequence of a value of a topic key or group key. k is nil for an unknown key.
func IgnoredValue(k *Key, value string) string {
	if k == nil || !k.Ignored {
		return ""
	}
	return k.consequence(value, k.Default)
}

// IgnoredAtStart returns the consequence of one of the settings that a node has started with.
func (s Static) IgnoredAtStart(name string) string {
	listener, rest := SplitListenerKey(name)
	dirs := Layers{Static: s.Layer()}.List("log.dirs")
	switch {
	case limitsListener(name) && StoredKey(name).Check(s[name]) != nil:
		return "the value is not a valid number, so the listener has no such limit"
	case listener != "" && strings.HasPrefix(rest, "max.connection") && !limitsListener(name):
		return "only max.connections and max.connection.creation.rate apply to a listener, whose name must be in lower case"
	case name == "metadata.log.dir" && len(dirs) > 0 && strings.TrimSpace(s[name]) == dirs[0]:
		return ""
	}
	return IgnoredValue(StoredKey(name), s[name])
}

// IgnoredChange returns the consequence of a broker config in the cluster's metadata, on a node that has started with
// the settings s. Besides the keys that Gregor never uses, this includes those that a node reads only when it starts.
func (s Static) IgnoredChange(name, value string) string {
	k := *StoredKey(name)
	if k.Ignored || k.Type == Unknown {
		return IgnoredValue(&k, value)
	}
	listener, rest := SplitListenerKey(name)
	switch {
	case limitsListener(name):
		return ""
	case k.Unsupported:
		k.Consequence = strings.TrimSuffix(strings.TrimPrefix(k.Doc, unsupportedPrefix), ".")
	case listener != "" && k.Consequence == "":
		k.Consequence = "a node reads the settings of its listeners only from its startup configuration"
	}
	for _, key := range []string{name, rest} {
		if started, ok := s[key]; ok {
			return k.consequence(value, started)
		}
	}
	return k.consequence(value, k.Default)
}
