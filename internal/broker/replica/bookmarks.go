package replica

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
)

// bookmarkPause limits the bookmarks to a few percent of a core, and a tenth of a common volume's requests.
const bookmarkPause = 20 * time.Millisecond

// WriteBookmarks serves the logs that have asked for a bookmark, which shortens their recovery after a crash.
func (m *Manager) WriteBookmarks() {
	for _, d := range m.directories.Online() {
		if d.Stuck() {
			continue
		}
		for _, b := range d.TakeBookmarks() {
			if m.stopped.Load() {
				return
			}
			m.writeBookmark(&b)
			b.Sync()
			m.rt.Sleep(bookmarkPause)
		}
	}
}

func (m *Manager) writeBookmark(b *storage.Bookmark) {
	topic := m.TopicByID(b.Log.TopicID())
	if topic == nil {
		return
	}
	p := topic.Partition(b.Log.Partition().Partition)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log.Load() == b.Log && p.role != roleDeleted && !m.stopped.Load() {
		b.Write()
	}
}
