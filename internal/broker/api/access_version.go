package api

// accessVersion numbers the states of all that decides which topics a connection may read.
type accessVersion struct {
	number    int64 // a login raises it, too
	acls      int64
	observing bool
}

// currentAccess returns replica.FetchRequest.AccessVersion. Like mayUse, it may be called only while a request is being
// dispatched.
func (s *session) currentAccess() int64 {
	acls, observing := s.api.Authorizer().Version(), s.api.observes()
	if acls != s.access.acls || observing != s.access.observing {
		s.access = accessVersion{number: s.access.number + 1, acls: acls, observing: observing}
	}
	return s.access.number
}

// forgetAccess drops the cached decisions, because the client's identity has changed.
func (s *session) forgetAccess() {
	s.topics = nil
	s.access.number++
}
