package backup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// The marker of a bucket epoch lies beside the claims, so that one listing shows both. Its content is not JSON, so no
// version takes it for a claim.
const (
	epochFormat = "epoch-%016x-%016x-%016x"
	epochText   = "Gregor tells older copies of this cluster by this object's name. Do not delete it.\n"
)

// Markers lists a cluster's markers.
type Markers struct {
	Claims []string
	Epochs []metadata.BucketEpochID // oldest first
}

// Newest returns the last of m.Epochs, or zero.
func (m Markers) Newest() (id metadata.BucketEpochID) {
	if len(m.Epochs) > 0 {
		id = m.Epochs[len(m.Epochs)-1]
	}
	return id
}

func epochName(id metadata.BucketEpochID) string {
	return fmt.Sprintf(epochFormat, id.Term, id.Number, id.Token)
}

// ListMarkers lists a cluster's markers.
func ListMarkers(h bucket.Home) (m Markers, err error) {
	err = bucket.Home{Store: h.Store, Cluster: markersDir + "/" + h.Cluster}.Walk("", func(name string) bool {
		var id metadata.BucketEpochID
		if _, err := fmt.Sscanf(name, epochFormat, &id.Term, &id.Number, &id.Token); err == nil {
			m.Epochs = append(m.Epochs, id)
		} else {
			m.Claims = append(m.Claims, name)
		}
		return true
	})
	slices.SortFunc(m.Epochs, func(a, b metadata.BucketEpochID) int { return cmp.Compare(epochName(a), epochName(b)) })
	return m, err
}

// WriteEpoch writes the marker of a bucket epoch.
func WriteEpoch(h bucket.Home, id metadata.BucketEpochID) error {
	name := markerName(h, epochName(id))
	if err := h.Store.Put(name, int64(len(epochText)), bytes.NewReader([]byte(epochText))); err != nil {
		return fmt.Errorf("object %s: %w", name, err)
	}
	return nil
}

// DeleteEpoch deletes the marker of a bucket epoch.
func DeleteEpoch(h bucket.Home, id metadata.BucketEpochID) error {
	return h.Store.Delete(markerName(h, epochName(id)))
}
