"""A configuration of Gunicorn that patches before the application is preloaded."""
import gevent.monkey

gevent.monkey.patch_all()
