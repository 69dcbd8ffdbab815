"""The address to count a request by."""

import re
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

_MAX_HOPS = 16
_ENDING_IN_IPV4 = (IPv6Network("64:ff9b::/96"), IPv6Network("::ffff:0:0:0/96"), IPv6Network("::/96"))
_LOCAL_NAT64 = IPv6Network("64:ff9b:1::/48")
_OCTET = "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_CANONICAL_IPV4 = re.compile(rf"(?!0){_OCTET}(?:\.{_OCTET}){{3}}")
_WITH_PORT = re.compile(r"(\[.*:.*\]|[^:\[\]]*):([0-9]{1,5})")


class Proxies:
    """The proxies whose X-Forwarded-For is trusted. "unix" names a peer on a Unix socket."""

    def __init__(self, networks: Sequence[str]) -> None:
        names = [n.strip() for n in (networks.split(",") if isinstance(networks, str) else networks)]
        self.listed = bool(names)
        self._unix = "unix" in names
        self._networks = [_parse_network(n) for n in names if n != "unix"]

    def client(self, peer: str, forwarded: Sequence[str]) -> str:
        """Return the right-most address that is not a trusted proxy."""
        if not self._networks and _CANONICAL_IPV4.fullmatch(peer):
            return peer
        client, hops = _parse_address(peer), ",".join(forwarded).split(",")
        if client is None and self._unix:
            client = _parse_address(hops.pop().strip(" \t"))
        if client is None:
            return ""
        for hop in reversed(hops[-_MAX_HOPS:]):
            if not any(client in n for n in self._networks) or (sender := _parse_address(hop.strip(" \t"))) is None:
                break
            client = sender
        return str(client if isinstance(client, IPv4Address) else _client_of(client))


def _client_of(address: IPv6Address) -> IPv4Address | IPv6Network:
    """Return the IPv4 client that the address carries, as behind NAT64, or else its /64."""
    carried = address.teredo[1] if address.teredo else address.sixtofour
    # Only a /96 ends in the client; other lengths put it elsewhere.
    local_nat64 = address in _LOCAL_NAT64 and not any(address.packed[8:12])
    if local_nat64 or any(address in n for n in _ENDING_IN_IPV4):
        carried = IPv4Address(address.packed[12:])
    if carried and carried.packed[0]:  # 0.0.0.0/8 has no clients, and ::1 is not 0.0.0.1
        return carried
    return IPv6Network((int(address), 64), strict=False)


def _parse_network(text: str) -> IPv4Network | IPv6Network:
    try:
        network = ip_network(text, strict=False)
    except ValueError:
        remedy = 'must be an IP address, a network such as 10.0.0.0/8, or "unix" for a Unix socket'
        raise ValueError(f"trusted_proxies: {text!r} {remedy}") from None
    if isinstance(network, IPv6Network) and (mapped := network.network_address.ipv4_mapped):
        return IPv4Network((mapped, network.prefixlen - 96))
    return network


def _parse_address(text: str) -> IPv4Address | IPv6Address | None:
    if (match := _WITH_PORT.fullmatch(text)) and int(match[2]) <= 0xFFFF:
        text = match[1]
    try:
        address = ip_address(text.removeprefix("[").removesuffix("]"))
    except ValueError:
        return None
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    return None if address.is_unspecified else address
