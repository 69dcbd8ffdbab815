# Traefik checks the requests of every router that uses the middleware "ratelimit".
# See docs/guides/reverse-proxies.md. If the API key is in another header, replace X-Api-Key throughout.
#
# undecided=200 fails open when the node cannot decide. When no node answers, Traefik
# refuses the request after up to 30 s, so run a node in the same pod or on the same host.
http:
  middlewares:
    ratelimit:
      chain:
        # Put authentication that sets Weir-Plan, Weir-Tenant or Weir-User before weir-check.
        middlewares: [weir-headers, weir-check, weir-cleanup]
    # To let pages call the app from a browser, with cookies, list their origins and put weir-cors first in the chain.
    weir-cors:
      headers:
        accessControlAllowOriginList: []
        accessControlAllowCredentials: true
        accessControlAllowMethods: [GET, HEAD, POST, PUT, PATCH, DELETE]
        accessControlAllowHeaders: [X-Api-Key, Authorization, Content-Type]
        # This list replaces the app's own, so add the headers that the app exposes, such as X-Total.
        accessControlExposeHeaders: [Retry-After, RateLimit, RateLimit-Policy]
        accessControlMaxAge: 600
        addVaryHeader: true
    weir-headers:
      headers:
        # An empty value removes the client's copy.
        customRequestHeaders:
          Weir-Plan: ""
          Weir-Tenant: ""
          Weir-User: ""
          Weir-Cost: ""
          Weir-Token: ""  # for --auth required
          X-Forwarded-Method: ""
          X-Forwarded-Uri: ""
    weir-check:
      forwardAuth:
        address: http://weir:8081/v1/forward-auth/undecided=200&trust=listed&keyHeader=X-Api-Key&plan=free&header.plan=Weir-Plan&header.tenant=Weir-Tenant&header.user=Weir-User&costHeader=Weir-Cost
        # Add Traceparent and Tracestate to continue a trace. A client can force sampling with them.
        authRequestHeaders: [X-Api-Key, X-Forwarded-For, Weir-Plan, Weir-Tenant, Weir-User, Weir-Cost, Weir-Token]
        # PHP and others read an underscore or dot as a hyphen. This drops such spellings of the headers that Weir relies on.
        # The file provider expands the template to one alternative for each hyphen.
        authResponseHeadersRegex: '(?i)^(weir[^-a-z0-9].*
          {{- range list "X-Api-Key" "X-Forwarded-For" }}{{ $words := splitList "-" . }}
          {{- range $i := untilStep 1 (len $words) 1 -}}
          |{{ slice $words 0 $i | join "[^a-z0-9]" }}[^-a-z0-9]{{ slice $words $i | join "[^a-z0-9]" }}
          {{- end }}{{ end }})$'
        # Behind a load balancer:
        # trustForwardHeader: true
        # For a node with TLS:
        #tls tls: { ca: /etc/weir/ca.pem }
    weir-cleanup:
      headers:
        customRequestHeaders:
          Weir-Token: ""
    # Before 3.7.13, Traefik passes on "Upgrade: h2c", and a client can tunnel past every middleware. The guide says where to use this.
    weir-no-upgrade:
      headers:
        customRequestHeaders:
          Upgrade: ""
