package isr

import "time"

// Event is something that has happened to a follower, and that an operator should know.
type Event uint8

// The events.
const (
	NoEvent         Event = iota
	LeftSlow              // a record has waited for it alone for Limits.Slow
	LeftLagging           // it has lacked records for Limits.Max
	LeftUnasked           // the controller has removed it without a proposal
	MissedAdmission       // the high watermark has waited for it in vain
)

// News is what a follower has done to its partition since the last call of TakeNews.
type News struct {
	Event  Event         // the latest
	Waits  int64         // how many timed records have waited for it alone
	Waited time.Duration // for how long
}

// TakeNews returns the news, and forgets them.
func (f *Follower) TakeNews() News {
	news := f.news
	f.news = News{}
	return news
}
