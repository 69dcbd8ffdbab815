package directory

// A check whose KeyFromAttribute is KeyFromHeader took its API keys from the request's headers.
// Such a key may be a session token, so an unknown one does not hide the check's customer.
const (
	KeyFromAttribute = ReservedPrefix + "keyFrom"
	KeyFromHeader    = "header"
)
