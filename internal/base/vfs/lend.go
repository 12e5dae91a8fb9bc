package vfs

// A response refers to the log files that it sends, and keeps them open until the client has read it. A single request
// can name more partitions than the process has file descriptors, and a slow client can hold its response for minutes.
// So responses borrow their files, and all of them together can keep only a share of the descriptors.

// lentShare means that responses may keep 1/lentShare of the file descriptors.
const lentShare = 4

// Lend turns the caller's reference to a file into one that a response may keep for any time. If responses already keep
// too many other files open, Lend returns false, and the caller still has its reference. Lend does not allocate.
func Lend(file File) (lent File, ok bool) {
	inner := file
	tail, hasTail := file.(*Tail)
	if hasTail {
		inner = tail.File
	}
	f, limited := unwatched(inner).(*osFile)
	if !limited {
		return file, true
	}
	if open := f.fs.files; f.loans.Load() == 0 && open.lent.Load() >= open.total/lentShare {
		return file, false
	}
	f.addLoans(1)
	if hasTail {
		return lentTail{tail}, true
	}
	return lentFile{f}, true
}

// CanLend reports whether Lend would probably succeed for a file that no response refers to yet.
func CanLend(fs FS) bool {
	o, limited := osFSOf(fs)
	return !limited || o.files.lent.Load() < o.files.total/lentShare
}

func (f *osFile) addLoans(n int32) {
	if now := f.loans.Add(n); now == 0 || now == n {
		f.fs.files.lent.Add(int64(n))
	}
}

// lentFile is a reference that counts as a loan.
type lentFile struct{ *osFile }

func (f lentFile) Retain() bool {
	ok := f.osFile.Retain()
	if ok {
		f.addLoans(1)
	}
	return ok
}

func (f lentFile) Release() error {
	f.addLoans(-1)
	return f.osFile.Release()
}

// lentTail is lentFile for a file with a tail.
type lentTail struct{ *Tail }

func (t lentTail) Retain() bool   { return lentFile{unwatched(t.File).(*osFile)}.Retain() }
func (t lentTail) Release() error { return lentFile{unwatched(t.File).(*osFile)}.Release() }
