"""Sets up a new Superset and serves it on the port of the argument. One process does all, because each start takes long."""

import sys
from typing import Any


def stay_on_loopback(event: str, arguments: tuple[Any, ...]) -> None:
    if event in ("socket.connect", "socket.getaddrinfo"):
        host = arguments[1][0] if event == "socket.connect" else arguments[0]
        if host != "127.0.0.1":
            raise PermissionError(f"the test may not contact {host}")


def main() -> None:
    sys.addaudithook(stay_on_loopback)
    from flask_appbuilder import Model
    from superset.app import create_app
    from superset.extensions import appbuilder, db

    app = create_app()
    with app.app_context():
        # The migrations take longer, and in SQLite they forbid tables of the same name in two databases.
        Model.metadata.create_all(db.engine)
        appbuilder.add_permissions(update_perms=True)
        security = appbuilder.sm
        security.sync_role_definitions()
        security.add_user("admin", "Superset", "Admin", "admin@localhost", security.find_role("Admin"), "admin")
        db.session.commit()
    app.run("127.0.0.1", int(sys.argv[1]))


if __name__ == "__main__":
    main()
