The file index.php
