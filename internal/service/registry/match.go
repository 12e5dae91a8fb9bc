package registry

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// match returns the last of the versions that has the same schema as the candidate, or nil.
//
// Usually, the texts are equal. But a version that another registry has stored may have that registry's layout, so match
// also compares the canonical text of each version.
func (c *call) match(all []*version, sent *candidate) (*version, error) {
	for _, v := range slices.Backward(all) {
		if v.Schema == sent.Schema && sent.alike(v) {
			return v, nil
		}
	}
	if sent.parsed == nil || len(all) == 0 {
		return nil, nil
	}
	want := sha256.Sum256([]byte(sent.Schema))
	for _, v := range slices.Backward(all) {
		if !sent.alike(v) {
			continue
		}
		form := c.canonicalForm(v)
		if err := c.ctx.Err(); err != nil {
			return nil, err
		} else if form == want {
			return v, nil
		}
	}
	return nil, nil
}

// forms caches the hashes of the canonical texts of versions, so that a new version does not cause all earlier ones to
// be parsed again.
type forms struct {
	mu     sync.Mutex
	hashes map[formKey][sha256.Size]byte
}

type formKey struct {
	guid   guid
	format schema.Format
}

// maxForms limits the size of the cache. A full cache is cleared.
const maxForms = 50_000

// canonicalForm returns the hash of a version's canonical text, or zeros if the version cannot be parsed.
func (c *call) canonicalForm(v *version) [sha256.Size]byte {
	f, key := &c.registry.forms, formKey{v.guid, v.Format}
	f.mu.Lock()
	hash, known := f.hashes[key]
	f.mu.Unlock()
	if known {
		return hash
	}
	parsed, err := c.parse(v)
	if err != nil {
		return hash
	}
	hash = sha256.Sum256([]byte(parsed.Canonical()))
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hashes == nil || len(f.hashes) >= maxForms {
		f.hashes = map[formKey][sha256.Size]byte{}
	}
	f.hashes[key] = hash
	return hash
}
