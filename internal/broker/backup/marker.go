package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// Marker shows that a cluster uses a bucket. It is not sealed, so that a wrong key can be told from damage.
type Marker struct {
	Claim string `json:"claim"`
	Key   string `json:"key_fingerprint,omitempty"`
}

const markersDir, markerSuffix = "clusters/", ".json"

// WriteMarker writes a cluster's marker.
func WriteMarker(h bucket.Home, claim string) error {
	text, _ := json.Marshal(Marker{claim, h.Key.Fingerprint()}) // it has only strings
	return h.Store.Put(markersDir+h.Cluster+markerSuffix, int64(len(text)), bytes.NewReader(text))
}

// ReadMarker reads a cluster's marker.
func ReadMarker(h bucket.Home) (m Marker, err error) {
	name := markersDir + h.Cluster + markerSuffix
	text, err := bucket.ReadAll(h.Store, name)
	if err == nil && json.Unmarshal(text, &m) != nil {
		err = bucket.ErrDamaged
	}
	if err != nil {
		return m, fmt.Errorf("object %s: %w", name, err)
	}
	return m, nil
}

// Clusters returns the ids of the clusters that have used a store.
func Clusters(s bucket.Store) (ids []string, err error) {
	err = bucket.Home{Store: s, Cluster: path.Clean(markersDir)}.Walk("", func(name string) bool {
		if id, ok := strings.CutSuffix(name, markerSuffix); ok {
			ids = append(ids, id)
		}
		return true
	})
	return ids, err
}
