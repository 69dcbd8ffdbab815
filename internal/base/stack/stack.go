// Package stack grows the stack of a new goroutine in one step.
//
// Go doubles a stack when it is full, and must then adjust each of its frames. A goroutine that serves
// or sends one request does that two or three times, with up to 30 frames. On a lightly loaded node,
// where goroutines are rarely reused, this would take a tenth of the CPU time.
package stack

import "runtime"

// frameBytes is just too large for a stack of 8 KiB.
const frameBytes = 8 << 10

// Grow gives the calling goroutine a stack of at least 16 KiB. Call it first in a goroutine that
// needs that much anyway, or of which there are few.
func Grow() { largeFrame(false) }

// largeFrame needs room for the array whether or not it is used. Using it would cost the time to clear it.
//
//go:noinline
func largeFrame(use bool) {
	if use {
		var frame [frameBytes]byte
		runtime.KeepAlive(&frame)
	}
}
