package pki

import "runtime"

// ProcessorShare is a semaphore that confines one kind of work to half of the processors, so that logins cannot slow
// other clients down much.
type ProcessorShare chan struct{}

// NewProcessorShare returns a share that is not in use.
func NewProcessorShare() ProcessorShare { return make(ProcessorShare, max(1, runtime.NumCPU()/2)) }

func (p ProcessorShare) begin() { p <- struct{}{} }
func (p ProcessorShare) end()   { <-p }

// Run calls work as soon as a processor is free.
func (p ProcessorShare) Run(work func()) {
	p.begin()
	defer p.end()
	work()
}
