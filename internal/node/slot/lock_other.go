//go:build !unix

package slot

import (
	"errors"
	"os"
)

func tryLock(*os.File) error { return errors.ErrUnsupported }
