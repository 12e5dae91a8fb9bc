package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// Marker shows that a cluster uses a bucket. It is not sealed, so that a wrong key can be told from damage. Its name has
// the claim, so that a late write of an earlier one changes nothing.
type Marker struct {
	Key string `json:"key_fingerprint,omitempty"`
}

const markersDir = "clusters"

func markerName(h bucket.Home, claim string) string {
	return markersDir + "/" + h.Cluster + "/" + claim
}

// WriteMarker writes a cluster's marker.
func WriteMarker(h bucket.Home, claim string) error {
	text, _ := json.Marshal(Marker{h.Key.Fingerprint()}) // it has only strings
	return h.Store.Put(markerName(h, claim), int64(len(text)), bytes.NewReader(text))
}

// ReadMarker reads a cluster's marker.
func ReadMarker(h bucket.Home, claim string) (m Marker, err error) {
	if claim == "" {
		return m, bucket.ErrMissing
	}
	text, err := bucket.ReadAll(h.Store, markerName(h, claim))
	if err == nil && json.Unmarshal(text, &m) != nil {
		err = bucket.ErrDamaged
	}
	if err != nil {
		return m, fmt.Errorf("object %s: %w", markerName(h, claim), err)
	}
	return m, nil
}

// wrongKey returns an error if a marker of the cluster names another key.
func wrongKey(h bucket.Home) (wrong error) {
	_ = bucket.Home{Store: h.Store, Cluster: markersDir + "/" + h.Cluster}.Walk("", func(claim string) bool {
		if m, err := ReadMarker(h, claim); err == nil {
			wrong = h.Key.Match(m.Key)
		}
		return wrong == nil
	})
	return wrong
}

// Clusters returns the ids of the clusters that have used a store.
func Clusters(s bucket.Store) (ids []string, err error) {
	err = bucket.Home{Store: s, Cluster: markersDir}.Walk("", func(name string) bool {
		if id, _, ok := strings.Cut(name, "/"); ok {
			ids = append(ids, id)
		}
		return true
	})
	return slices.Compact(ids), err
}
