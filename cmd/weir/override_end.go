package main

import (
	"errors"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// overrideEnd holds the flags that end an override.
type overrideEnd struct{ expires, meter string }

func (f *overrideEnd) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.expires, "expires", "",
		"make the override temporary: until a time, a date (00:00 UTC) or period-end, or for a `duration` such as 1d; a standing one then returns")
	flags.StringVar(&f.meter, "meter", "", "meter whose period --expires period-end means, if the customer's periods differ")
	mark(flags.Lookup("meter"), commandLineOnly)
}

// addTo completes a request that has an override.
func (f *overrideEnd) addTo(r *weirv1.SetOverrideRequest) error {
	when, err := f.when()
	if err != nil {
		return err
	}
	if f.meter != "" && !when.PeriodEnd {
		return errors.New("--meter is only used by --expires period-end; add that, or remove --meter")
	}

	switch {
	case when.PeriodEnd:
		r.PeriodEnd = true
		r.Meter = f.meter
	case when.After != 0:
		r.Override.Expires = timestamppb.New(time.Now().Add(when.After))
	case !when.At.IsZero():
		r.Override.Expires = timestamppb.New(when.At)
	}
	return nil
}

// when is empty for a standing override, for which a duration of 0 also stands.
func (f *overrideEnd) when() (directory.When, error) {
	if after, err := quota.ParseDuration(f.expires); err == nil {
		return directory.When{After: after}, nil
	}
	if f.expires == "" {
		return directory.When{}, nil
	}
	return directory.ParseWhen("--expires", f.expires)
}
