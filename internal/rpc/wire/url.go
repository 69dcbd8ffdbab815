package wire

import (
	"fmt"
	"net/url"
)

// CheckURL refuses a flag's value that cannot be the URL of a server. The error leaves it out, since it may hold a password.
func CheckURL(flag, text string) error {
	if u, err := url.Parse(text); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return fmt.Errorf("%s must be a URL such as http://HOST:PORT or https://HOST:PORT, without quotes or white space", flag)
	}
	return nil
}
