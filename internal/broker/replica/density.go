package replica

import "github.com/gregorhq/gregor/internal/protocol/record"

// density estimates how many offsets of a partition are records, and not transaction markers. A fetch knows only the offsets
// that it sends, and counting their records would mean reading them. The estimate is that of the latest batches.
type density struct{ offsets, markers int64 }

func (d *density) add(b record.Batch) {
	const maxOffsets, maxMarkers = 1 << 14, 1 << 7
	d.offsets += int64(b.Count())
	if b.Control() {
		d.markers++
	}
	if d.offsets > maxOffsets || d.markers > maxMarkers {
		d.offsets, d.markers = d.offsets/2, d.markers/2
	}
}

// markerShare returns the part of the offsets that are markers.
func (d *density) markerShare() float32 {
	if d.markers == 0 {
		return 0
	}
	return float32(d.markers) / float32(max(d.offsets, d.markers))
}
