package iceberg

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/s3store"
)

// leastKeyUse keeps a wrong clock from renewing keys for each request.
const leastKeyUse = time.Second

const keyOptions = optionPrefix + "s3.access-key-id and " + optionPrefix + "s3.secret-access-key"

// grant is the access to the files whose paths have a prefix.
type grant struct {
	Prefix string
	Config connect.Config

	isVended bool      // the keys come from the catalog
	renewAt  time.Time // zero if they do not expire
}

// buckets reaches the files of one table in S3, with the keys that the catalog vends, or else with the user's.
type buckets struct {
	*caller
	transport http.RoundTripper
	renew     func(context.Context) error // makes the catalog call use

	mu     sync.Mutex
	grants []grant // the first has no prefix
	stores map[s3store.Settings]*s3store.Store
}

// use takes the settings that came with the table.
func (b *buckets) use(catalog, table map[string]string, vended []grant) {
	general := grant{Config: catalog}.with(grant{Config: table})
	grants := []grant{general}
	for _, g := range vended {
		grants = append(grants, general.with(g))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grants = grants
	for settings := range b.stores {
		if settings.KeyID != "" { // the others hold the keys of a role
			delete(b.stores, settings)
		}
	}
}

// with returns g, overridden by a more specific grant.
func (g grant) with(specific grant) grant {
	g.Prefix, g.Config = withPlainScheme(specific.Prefix), merged(g.Config, specific.Config)
	if specific.Config["s3.access-key-id"] == "" {
		return g
	}
	g.Config["s3.session-token"] = specific.Config["s3.session-token"] // a token fits only its own key
	g.isVended, g.renewAt = true, time.Time{}
	if expiry := specific.Config.Int("s3.session-token-expires-at-ms"); expiry > 0 {
		left := time.Until(time.UnixMilli(int64(expiry)))
		g.renewAt = time.Now().Add(max(left/5*4, leastKeyUse))
	}
	return g
}

func withPlainScheme(path string) string {
	if strings.HasPrefix(path, "s3a:") || strings.HasPrefix(path, "s3n:") {
		return "s3:" + path[len("s3a:"):]
	}
	return path
}

// grantFor returns the grant with the longest prefix of a path.
func (b *buckets) grantFor(path string) (best grant) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.grants {
		if strings.HasPrefix(withPlainScheme(path), g.Prefix) && len(g.Prefix) >= len(best.Prefix) {
			best = g
		}
	}
	return best
}

// storeFor returns the store of a file, and the file's name in it.
func (b *buckets) storeFor(path string) (_ *s3store.Store, name string, _ error) {
	_, rest, _ := strings.Cut(path, "://")
	bucket, name, _ := strings.Cut(rest, "/")
	settings, err := b.grantFor(path).settings(bucket)
	if err != nil {
		return nil, "", err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stores[settings] == nil {
		store, err := s3store.New(settings, b.transport)
		if err != nil {
			return nil, "", fmt.Errorf("reach the bucket %s: %w", bucket, err)
		}
		if b.stores == nil {
			b.stores = map[s3store.Settings]*s3store.Store{}
		}
		b.stores[settings] = store
	}
	return b.stores[settings], name, nil
}

func (g grant) settings(bucket string) (s3store.Settings, error) {
	p := g.Config
	s := s3store.Settings{URL: p["s3.endpoint"], Region: regionOf(p), Bucket: bucket, PathStyle: p["s3.path-style-access"],
		ACL: p["s3.acl"], KeyID: p["s3.access-key-id"], Secret: p["s3.secret-access-key"], Token: p["s3.session-token"]}
	s.Sources = s3store.Sources{Address: optionPrefix + "client.region or " + optionPrefix + "s3.endpoint", Bucket: "the table's location",
		Keys: keyOptions}
	if g.isVended {
		s.Sources.Keys = "the keys that the catalog vends"
	}
	switch encryption := strings.ToLower(cmp.Or(p["s3.sse.type"], "none")); encryption {
	case "none":
	case "s3":
		s.Encryption = "AES256"
	case "kms":
		s.Encryption, s.KMSKey = "aws:kms", p["s3.sse.key"]
	default:
		return s, fmt.Errorf("the catalog asks for the encryption s3.sse.type=%s, but Gregor has only s3 and kms", encryption)
	}
	return s, nil
}
