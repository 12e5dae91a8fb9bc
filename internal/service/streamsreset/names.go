package streamsreset

import (
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

var deletionOrder = []streamsapp.Kind{streamsapp.Changelog, streamsapp.Repartition, streamsapp.Subscription, streamsapp.Positions,
	streamsapp.Manifest}

const (
	manifestSuffix  = manifest.TopicSuffix
	positionsSuffix = manifest.PositionsSuffix
	journalSuffix   = manifest.ResetSuffix
	undoSuffix      = manifest.UndoSuffix
)
