# SPDX-License-Identifier: Apache-2.0
"""Stands for an OAuth server and for Amazon's IAM. Kafka asks it about each token that it receives."""

import base64
import dataclasses
import datetime as dt
import json
import secrets
import time
from unittest import mock
from urllib.parse import parse_qsl, quote, urlsplit

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider
from botocore.credentials import CredentialProvider, Credentials

import tide
from object_server import ObjectServer

CLIENT_SECRET = "correct horse:battery+staple"
REGION = "eu-west-1"
IAM_PREFIX = base64.urlsafe_b64encode(b"https://kafka.e").decode()


@dataclasses.dataclass
class Client:
    """An OAuth client or an AWS key: what it gets, and what the servers have seen of it."""

    name: str
    lifetime_s: int = 3600
    status: int = 200  # of the token server's response
    is_accepted: bool = True  # by Kafka
    session_token: str = None
    forms: list = dataclasses.field(default_factory=list)  # of its requests for tokens
    tokens: dict = dataclasses.field(default_factory=dict)  # the valid ones, with their expiry
    accepted: list = dataclasses.field(default_factory=list)  # the token of each login to Kafka
    rejected: list = dataclasses.field(default_factory=list)


def decode_url(token):
    return base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)).decode()


def amazon_token(client, time_of_signing):
    """What Amazon's signer makes of the client's keys, if it has our name in User-Agent."""

    class Provider(CredentialProvider):
        def load(self):
            return Credentials(client.name, CLIENT_SECRET, client.session_token)

    with (
        mock.patch("botocore.auth.get_current_datetime", return_value=time_of_signing),
        mock.patch.object(MSKAuthTokenProvider, "__get_user_agent__", return_value="tidegate"),
    ):
        return MSKAuthTokenProvider.generate_auth_token_from_credentials_provider(
            REGION, Provider()
        )[0]


class TokenServer(ObjectServer):
    """Issues tokens at /token, within a `with` block."""

    def __init__(self):
        super().__init__()
        self.clients, self.owners, self.extensions = {}, {}, set()
        self.hook = self.route

    def add_client(self, name, **settings):
        self.clients[name] = Client(name, **settings)
        return self.clients[name]

    def properties(self, client):
        """Those of FROM KAFKA, to log in with OAuth."""
        return {
            "property.sasl.oauthbearer.token.endpoint.url": f"{self.url}/token",
            "property.sasl.oauthbearer.client.id": client.name,
            "property.sasl.oauthbearer.client.secret": CLIENT_SECRET,
        }

    def route(self, request):
        text = request.body.decode()
        if request.path == "/token":
            self.issue(request, dict(parse_qsl(text)))
        elif request.path == "/validate":
            request.respond(200, self.validate(text).encode())
        elif request.path == "/extensions":
            self.extensions.add(text)
            request.respond(200)

    def issue(self, request, form):
        logins = {
            tide.basic_auth(name, quote(CLIENT_SECRET, safe="")): client
            for name, client in self.clients.copy().items()
        }
        client = logins.get(request.headers["Authorization"])
        if client is None or form["grant_type"] != "client_credentials":
            error = {"error": "invalid_client", "error_description": CLIENT_SECRET}
            request.respond(401, json.dumps(error).encode())
            return
        client.forms.append(form)
        if client.status != 200:
            request.respond(client.status)
            return
        token = f"token-{secrets.token_urlsafe(24)}"
        client.tokens[token], self.owners[token] = time.time() + client.lifetime_s, client
        response = {"access_token": token, "token_type": "Bearer", "expires_in": client.lifetime_s}
        request.respond(200, json.dumps(response).encode())

    def check_signature(self, token):
        """Returns the client whose keys are named in a token of IAM, and the token's expiry. That is
        0 unless Amazon's signer makes the same token."""
        query = dict(parse_qsl(urlsplit(decode_url(token)).query))
        client = self.clients[query["X-Amz-Credential"].split("/")[0]]
        signed = dt.datetime.strptime(query["X-Amz-Date"], "%Y%m%dT%H%M%S%z")
        is_equal = token == amazon_token(client, signed.replace(tzinfo=None))
        return client, signed.timestamp() + client.lifetime_s if is_equal else 0

    def validate(self, token):
        """The expiry in milliseconds, or else an error. Like a careless broker, it repeats the token."""
        if token.startswith(IAM_PREFIX):
            client, expiry = self.check_signature(token)
        else:
            client = self.owners[token]
            expiry = client.tokens.get(token, 0)
        if client.is_accepted and time.time() < expiry:
            client.accepted.append(token)
            return str(int(expiry * 1000))
        client.rejected.append(token)
        return f"invalid_token {token}"
