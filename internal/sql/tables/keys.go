package tables

// Without their schemas, keys can be compared only as bytes, and one key under two schema ids would be two rows. But many binary keys
// only look as if they had a schema id, so a table is refused only if its keys look much like those of several schemas.

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	maxKeySchemas  = 16
	maxKeySchemaID = 1 << 20
	longKeySize    = 8 // a binary integer of this size has a small id from 2^24 on
)

// unreadKeys describes the sampled keys of a topic, which all seem to have a schema id, although some cannot be decoded.
type unreadKeys struct {
	cause   error
	ids     map[int]bool
	isMixed bool
}

// surveyUnreadKeys returns nil for keys that are probably plain bytes.
func surveyUnreadKeys(sample []Record, cause error) *unreadKeys {
	k, idOf := &unreadKeys{cause: cause, ids: map[int]bool{}}, map[string]int{}
	areLongs, beginWithInts, hasTwins := true, true, false
	for _, r := range sample {
		if r.Key == nil {
			continue
		}
		id, encoded, _ := schema.CutID(r.Key)
		if k.ids[id] = true; id <= 0 || id > maxKeySchemaID || len(k.ids) > maxKeySchemas {
			return nil
		}
		areLongs = areLongs && len(r.Key) == longKeySize
		beginWithInts = beginWithInts && id%256 == 0 // the id is a small integer of four bytes, and a zero
		other, isKnown := idOf[string(encoded)]
		hasTwins = hasTwins || isKnown && other != id
		idOf[string(encoded)] = id
	}
	if beginWithInts || areLongs && !hasTwins {
		return nil
	}
	k.isMixed = len(k.ids) > 1
	return k
}

// checkComparable returns an error if the bytes of a key may differ from those of the same key in another record.
func (t *Table) checkComparable(key []byte) error {
	k := t.unreadKeys
	if k == nil {
		return nil
	}
	id, _, _ := schema.CutID(key)
	if isUnsampled := id > 0 && id <= maxKeySchemaID && !k.ids[id]; !k.isMixed && !isUnsampled {
		return nil
	}
	cause := k.cause.Error()
	if _, isRegistry := k.cause.(*RegistryError); !isRegistry {
		cause = "a key " + cause
	}
	return fmt.Errorf("the keys of %s seem to have several schemas, and cannot be compared without them (%s); "+
		"make the schemas readable, or compare the keys' bytes: %s", t.Name, cause, fmt.Sprintf(t.Retype([]string{KeyColumn}), "BYTES"))
}
