package rpc

import "sync"

const streamWorkers = 64

// workers runs the jobs of one stream concurrently. It keeps up to streamWorkers goroutines,
// because growing a new stack costs about as much as a check. Only one goroutine may use it.
type workers struct {
	idle chan func()
	kept int
	all  sync.WaitGroup
}

func (w *workers) run(job func()) {
	select {
	case w.idle <- job:
		return
	default:
	}
	if w.kept == streamWorkers {
		w.all.Go(job)
		return
	}
	w.kept++
	w.all.Go(func() {
		job()
		for next := range w.idle {
			next()
		}
	})
}

// stop waits for the jobs that are running.
func (w *workers) stop() {
	close(w.idle)
	w.all.Wait()
}
