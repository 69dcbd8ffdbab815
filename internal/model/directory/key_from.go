package directory

// A check whose KeyFromAttribute is KeyFromHeader took its API keys from the request's headers.
// Such a key may be a session token, so an unknown one does not hide the check's customer.
const (
	KeyFromAttribute = ReservedPrefix + "keyFrom"
	KeyFromHeader    = "header"
)

// KeyReadingsAttribute lists, separated by commas, the hashes of what an application may read as a key in a
// request's Authorization, such as the user and password of Basic. A reading may be a person's name, which
// anybody can send, so it counts only if the directory knows it as a key, and knows no key as it was sent.
const KeyReadingsAttribute = ReservedPrefix + "apiKeyReadings"
