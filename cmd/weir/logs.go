package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"strings"

	"github.com/go-logr/logr"
	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel"
	"google.golang.org/grpc/grpclog"

	"github.com/weirhq/weir/internal/base/files"
)

var logLevels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}

// serverLog holds the flags of a server's log, which goes to standard error.
type serverLog struct{ level, format string }

func (l *serverLog) register(f *pflag.FlagSet, level string) {
	f.StringVar(&l.level, "log-level", level, "lowest level to log: debug, info, warn or error; denials are logged at info")
	f.StringVar(&l.format, "log-format", "text", "format of the log: text, or json for one object on each line")
}

// during sets up the log of the process, and runs a server.
func (l *serverLog) during(run func() error) error {
	level, known := logLevels[strings.ToLower(l.level)]
	if !known {
		return exitError{misuse, fmt.Errorf("--log-level: cannot be %q; write debug, info, warn or error", l.level)}
	}

	switch strings.ToLower(l.format) {
	case "text":
		slog.SetLogLoggerLevel(level)
		return run()
	case "json":
		slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: level, ReplaceAttr: withUnit})))
		redirectLibraries()
		return logFailure(run())
	}
	return exitError{misuse, fmt.Errorf("--log-format: cannot be %q; write text or json", l.format)}
}

// redirectLibraries sends to the default logger what libraries would write to standard error as text.
func redirectLibraries() {
	slog.SetLogLoggerLevel(slog.LevelWarn) // they report only failures through package log
	otel.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, log.Writer()))
}

// withUnit writes a duration like 1.5s, as the text format does, and not as nanoseconds.
func withUnit(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		return slog.String(a.Key, a.Value.String())
	}
	return a
}

// logFailure logs the error that has ended a server, and returns only its exit code.
func logFailure(err error) error {
	if err == nil {
		return nil
	}

	exit := exitError{failed, err}
	errors.As(err, &exit)
	slog.Error("the server has stopped", "error", files.Explain(exit.error))
	return exitError{code: exit.code}
}
