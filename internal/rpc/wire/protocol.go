package wire

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirhq/weir/quota"
)

// Heartbeat is the longest silence on a stream of Follow.
const Heartbeat = 10 * time.Second

// NodeWait is how long a coordinator waits for a node.
const NodeWait = 5 * time.Second

// MaxFurtherPolicies bounds the further policies of one LookUp.
const MaxFurtherPolicies = 50

// MaxBatch is the most checks, or calls between regions, in one message.
const MaxBatch = 1000

// MaxAuditBatch is the most entries that one RecordAudit call takes.
const MaxAuditBatch = 100

// ValidSeconds checks the duration of a sample of hot keys.
func ValidSeconds(seconds int32) error {
	if seconds < 1 || seconds > 10 {
		return fmt.Errorf("%w: seconds: cannot be %d; use 1 to 10", quota.ErrInvalid, seconds)
	}
	return nil
}

// MaxMessageBytes bounds the reason that is given for a change.
const MaxMessageBytes = 4096

// ValidMessage checks the reason for a change.
func ValidMessage(text string) error {
	switch {
	case len(text) > MaxMessageBytes:
		return fmt.Errorf("%w: message: has %d bytes; use at most %d", quota.ErrInvalid, len(text), MaxMessageBytes)
	case !utf8.ValidString(text), strings.Contains(text, "\x00"):
		return fmt.Errorf("%w: message: has a zero byte or is not valid UTF-8; write plain text", quota.ErrInvalid)
	}
	return nil
}

// CeilMillis rounds up, so that a caller who waits this long is not early.
func CeilMillis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// Procedures returns a file's methods by path.
func Procedures(file protoreflect.FileDescriptor) map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for i := range file.Services().Len() {
		service := file.Services().Get(i)
		for j := range service.Methods().Len() {
			method := service.Methods().Get(j)
			all["/"+string(service.FullName())+"/"+string(method.Name())] = method
		}
	}
	return all
}
