package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// untilHangup returns a context that also ends when a server's terminal closes.
// A server without a terminal gets SIGHUP from people who want a reload, and keeps running.
func untilHangup(parent context.Context) (_ context.Context, release func()) {
	attached := hasTerminal() && !signal.Ignored(syscall.SIGHUP) // nohup ignores it
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)

	ctx, stop := context.WithCancel(parent)
	go func() {
		for range hangups { // a closing terminal can send several
			if !attached {
				slog.Info("ignoring SIGHUP; files of certificates, secrets, tokens and policies are reread without it, and other settings need a restart")
				continue
			}
			signal.Ignore(syscall.SIGPIPE) // a program that reads the log has ended too
			slog.Info("stopping, since SIGHUP says that the terminal has closed")
			stop()
		}
	}()

	return ctx, func() {
		signal.Stop(hangups)
		close(hangups)
		stop()
	}
}

// hasTerminal reports whether the process has a controlling terminal, wherever its output goes.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	return err == nil && terminal.Close() == nil
}
