# The command line sets the directory and the port.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "counter", worker = (
      modules = [(name = "counter.js", esModule = embed "counter.js")],
      compatibilityDate = "2026-12-01",
      # Without preventEviction, an object leaves memory after 10 idle seconds.
      durableObjectNamespaces = [(className = "Counter", uniqueKey = "counter", enableSql = true, preventEviction = true)],
      durableObjectStorage = (localDisk = "data"),
      bindings = [(name = "COUNTER", durableObjectNamespace = "Counter")],
    )),
    (name = "data", disk = (writable = true)),
  ],
  sockets = [(name = "http", http = (), service = "counter")],
);
